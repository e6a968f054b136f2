// The field for a key on page.html. It uses the functions of that page and of member_list.js. The build puts this file into the page.
// The agent finds the owners, so the page needs no ring of its own. The key is in the URL: ?key=
'use strict';
const KEY_COPIES = 3;        // as in `memberctl ring lookup`
const KEY_BYTES_MAX = 4096;  // A byte takes up to three in a URL, and the agent reads 16 KiB of a request.
const LOOKUP_PAUSE_MS = 200;

let wanted_key = query.get('key');  // or null
let looked_up = null;               // {key, names}, the owner first; without `names` if the agent hasn't answered

const is_too_long = key => new Blob([key]).size > KEY_BYTES_MAX;

// Runs for each keystroke, and for each line of the event stream: a large cluster's overview is too rare to follow a death.
let is_looking_up = false;
let is_lookup_outdated = false;
async function look_up_key() {
  is_lookup_outdated = true;
  if (is_looking_up) return;
  is_looking_up = true;
  while (is_lookup_outdated && wanted_key !== null && !is_too_long(wanted_key)) {
    is_lookup_outdated = false;
    const key = wanted_key;
    looked_up = await ask(`v1/owners?${new URLSearchParams({key, copies: KEY_COPIES})}`)
      .then(({owners}) => ({key, names: Object.values(owners)[0].map(one => one.name)}), () => ({key}));
    show_lookup();
    await new Promise(resolve => setTimeout(resolve, LOOKUP_PAUSE_MS));
  }
  is_looking_up = false;
}

// The sentence, and the member that the ring marks. The sentence repeats its key, because the field may have changed since.
function lookup_answer() {
  if (wanted_key === null) return {text: []};
  if (is_too_long(wanted_key)) return {text: [`This key has more than ${KEY_BYTES_MAX.toLocaleString('en')} bytes: ask “memberctl ring lookup”.`]};
  if (shown_at) return {text: ['The agent knows only the present owner.']};
  if (!looked_up) return {text: []};
  const key = looked_up.key === '' ? 'The empty key' : html('code', {}, looked_up.key);
  if (!looked_up.names) return {text: [key, ' can’t be looked up: the agent doesn’t answer.']};
  const [owner, ...replicas] = looked_up.names;
  if (!owner) return {text: [key, ' has no owner: the ring is empty.']};
  return {owner, text: [key, ' belongs to ', html('b', {}, unbroken(owner)), '.',
    replicas.length > 0 && unbroken(` ${replicas.length > 1 ? 'Replicas' : 'Replica'}: ${list(replicas)}.`),
    known.services.length > 0 && html('small', {}, 'On the members’ ring. For a service’s ring: ', html('span', {class: 'word'}, '“memberctl ring lookup --service”.'))]};
}

// An outline around the owner's arc or tick, and a key on it.
function draw_owner(name) {
  const {items, radius, thickness} = drawn_ring;
  const item = items.find(one => one.member.name === name);
  if (!item) return [];
  const place = `translate(${point(radius - thickness / 2, item.middle)}) scale(${Math.max(.7, thickness / 38)})`;
  const line = {fill: 'none', 'stroke-linejoin': 'round', 'stroke-linecap': 'round'};
  return [svg('title', {}, `${name} owns the key`),
    items.length > 1 && svg('path', {...line, d: sector(radius - thickness - 3, radius + 3, item.from, item.to), stroke: 'var(--text)', 'stroke-width': 3}),
    svg('g', {transform: place}, svg('circle', {r: 15, fill: 'var(--text)'}),
      svg('path', {...line, d: 'M-2,0a3.5,3.5 0 1 0 0,.1H9v4M5,0v3', stroke: 'var(--ground)', 'stroke-width': 2}))];
}

// Leaves the rest of the ring alone, whose drawing is slow in a large cluster.
function show_lookup() {
  if (!known.info) return;
  const {text, owner} = lookup_answer();
  $('lookup').hidden = false;
  patch($('owners'), text);
  patch($('owner-mark'), draw_owner(owner));
}

$('key').value = wanted_key ?? '';
$('key').addEventListener('input', ({target: {value}}) => {
  wanted_key = value || null;
  if (!value || is_too_long(value)) looked_up = null;
  look_up_key();
  show_lookup();
  set_query('key', is_too_long(value) ? '' : value);  // The agent would refuse a reload with such a URL.
});
