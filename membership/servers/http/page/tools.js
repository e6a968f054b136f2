// What all scripts of the page use: nodes, numbers and times as text, and the URL's query.
'use strict';
const WEEK_S = 7 * 86400;
const $ = id => document.getElementById(id);

function node(space, tag, attributes, children) {
  const made = space ? document.createElementNS(space, tag) : document.createElement(tag);
  for (const [key, value] of Object.entries(attributes || {})) {
    if (value !== undefined && value !== false) made.setAttribute(key, value);
  }
  made.append(...children.flat(3).filter(child => child !== undefined && child !== null && child !== false));
  return made;
}
const html = (tag, attributes, ...children) => node('', tag, attributes, children);
const svg = (tag, attributes, ...children) => node('http://www.w3.org/2000/svg', tag, attributes, children);
const sum = numbers => numbers.reduce((total, number) => total + number, 0);
const count = (number, word) => `${number} ${word}${number === 1 ? '' : 's'}`;
const percent = share => `${share <= 0 || share >= .095 ? Math.round(100 * share) : (100 * share).toFixed(share < .00095 ? 3 : 1)} %`;
const list = names => names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
const add_to = (lists, key, value) => lists.has(key) ? lists.get(key).push(value) : lists.set(key, [value]);
const in_words = new Intl.Collator('en', {numeric: true}).compare;
const by = (...keys) => (a, b) => {
  for (const key of keys) {
    const [x, y] = [key(a), key(b)];
    if (x !== y) return typeof x === 'string' ? in_words(x, y) : x - y;
  }
  return 0;
};

// Keeps a name such as ip-10-0-3-141 on one line, and a number with its unit, unless it is longer than a line.
const unbroken = text => text.split(/(\S*\d (?:%|(?:ms|s|min|h|d)\b)\S*|\S*[-/]\S*)/).map((part, i) => i % 2 ? html('span', {class: 'word'}, part) : part);

// Like replaceChildren(), but keeps the nodes that stay, and with them the focus, a selection, and a click that has begun.
// A node with `data-key` stays with that key wherever it moves. The others are matched in order.
function patch(parent, children) {
  const present = [...parent.childNodes];
  const keyed = new Map(present.filter(old => old.dataset?.key).map(old => [old.dataset.key, old]));
  const others = present.filter(old => !old.dataset?.key).values();
  const wanted = children.flat(3).filter(Boolean).map(child => child instanceof Node ? child : new Text(child))
    .map(child => patched(child.dataset?.key ? keyed.get(child.dataset.key) : others.next().value, child));
  const kept = new Set(wanted);
  for (const old of present) if (!kept.has(old)) old.remove();
  let next = parent.firstChild;
  for (const child of wanted) {
    // A node that moves loses the focus, so the others move around it.
    if (child === next || child.contains(document.activeElement)) next = child.nextSibling;
    else parent.insertBefore(child, next);
  }
}

function patched(old, child) {
  if (old?.isEqualNode(child)) return old;
  if (old?.nodeName !== child.nodeName || child instanceof Text) return child;
  for (const name of old.getAttributeNames()) if (!child.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of child.attributes) old.setAttribute(name, value);
  patch(old, [...child.childNodes]);
  return old;
}

function duration(s) {
  s = Math.max(0, s);
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 120) return `${Math.floor(s)} s`;
  if (s < 7200) return `${Math.floor(s / 60)} min`;
  return s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} d`;
}

const time_of = text => Date.parse(text) / 1000;

// A time of day in the browser's zone, with its date unless that is today.
function clock(time) {
  const date = new Date(time * 1000);
  return (date.toDateString() === new Date().toDateString() ? '' : date.toDateString().slice(4, 11)) + date.toTimeString().slice(0, 8);
}

const pen = document.createElement('canvas').getContext('2d');
const font_of = (size, weight = 400) => `${weight} ${size}px system-ui, sans-serif`;
function width_of(text, font) {
  pen.font = font;
  return pen.measureText(text).width;
}

// The end of a text that fits into `room` pixels. The names of a fleet, such as ip-10-0-3-141, differ at their end.
function end_that_fits(text, font, room) {
  let shown = text;
  for (let from = 1; from < text.length && width_of(shown, font) > room; from += 1) shown = '…' + text.slice(from);
  return shown;
}

// All items if they fit, else the worst ones, and a sentence on the rest.
function worst_of(items, max, badness) {
  if (items.length <= max) return [items, false];
  return [[...items].sort(by(item => -badness(item))).slice(0, max), `And ${items.length - max} more: “memberctl services” lists them.`];
}

// The URL has the reader's choices: ?key=&ring=&member=, and the filter of the members.
const query = new URLSearchParams(location.search);
function set_query(key, value) {
  if (value) query.set(key, value);
  else query.delete(key);
  history.replaceState(null, '', String(query) ? `?${query}` : location.pathname);
}
