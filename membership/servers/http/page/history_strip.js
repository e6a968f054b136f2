// The strip with the last week's events, on a logarithmic scale. The reader chooses a time on it, by pointer or by keyboard.
'use strict';
const TOGETHER_S = 5;         // members that die within this time are shown as one incident
const STRIP_DECADES = Math.log10(1 + WEEK_S);
const LIVE_DECADES = .12;  // This much of the strip's right end stands for live.
const STEP_DECADES = .15;  // for an arrow key
const DRAG_PX = 10;        // A finger that has moved this far sideways drags, rather than scrolls.
const REACH_PX = {mouse: 4, touch: 16};  // A click or a tap this near to a mark's dot selects the mark.

function label_of(event) {
  const name = event.member && fitted_name(event.member, 32);
  const instance = event.instance;
  switch (event.type) {
    case 'dead': return `${name} died`;
    case 'left': return `${name} left`;
    case 'suspect': return `${name} suspected`;
    case 'started': return `${name} started`;
    case 'alive': return `${name} came`;
    case 'updated': return `${name} restarted`;
    case 'service': return event.change === 'changed' ? `${instance.service} on ${name} ${instance.state}`
      : `${instance.service} on ${name} ${event.change}`;
    default: return '';
  }
}

// Marks for the strip, oldest first: {from, to, text, kind}, and the time `at` that shows what they tell. Trouble is a bar that lasts
// until the member is back.
function marks() {
  const marks = [];
  const open = new Map();
  const events = known.events.filter(e => e.member && e.type !== 'link');
  const runs = new Map();  // by name: the member as of its last event
  const told = new Set(events.map(e => e.member.name));
  // Without events about a member: its present state, and since when.
  const start = {time: known.info.started, member: known.info};
  const untold = known.members.filter(m => !told.has(m.name) && m.name !== known.info.name)
    .map(member => ({at: time_of(member.since), type: member.state, member, is_learned: is_learned({time: member.since, member}, start)}));
  for (const event of [...untold, ...events]) {
    const {at, member: {name}} = event;
    const run = runs.get(name);
    runs.set(name, event.member);
    const is_restart = run && run.id !== event.member.id && (event.type === 'alive' || event.type === 'updated');
    const before = open.get(name);
    if (before?.kind === event.type) continue;  // An agent that starts lists a dead member anew.
    if (!is_restart && (event.type === 'updated' || (event.type === 'alive' && run && is_present(run) && !before))) continue;
    if (before && event.type !== 'service') {
      before.to = at;
      open.delete(name);
      // A suspicion that came true is part of the death. A member that is back needs no mark of its own.
      if (event.type === 'dead' && before.kind === 'suspect') marks.splice(marks.indexOf(before), 1);
      if (event.type === 'alive' || event.type === 'forgotten') continue;
    }
    // The agent doesn't know when a member came that was there before it.
    if (event.is_learned && !event.is_start && (event.type === 'alive' || event.type === run?.state)) continue;
    const type = is_restart ? 'updated' : event.is_start ? 'started' : event.type;
    const text = label_of({...event, type});
    if (!text) continue;
    const mark = {from: at, to: at, at, text, kind: is_troubled({state: type}) ? type : '', names: new Set([name]), type};
    if (mark.kind) { mark.to = null; open.set(name, mark); }
    marks.push(mark);
  }
  return merged(marks.sort(by(mark => mark.from)));
}

// What happened to several members at about the same time is one mark.
function merged(marks) {
  const all = [];
  for (const mark of marks) {
    const what = {dead: 'died', suspect: 'suspected', alive: 'came', left: 'left', updated: 'restarted'}[mark.type];
    const same = what && all.find(m => m.type === mark.type && (m.to === null) === (mark.to === null) &&
      mark.from - m.from <= Math.max(TOGETHER_S, (agent_time() - mark.from) * .05));
    if (!same) { all.push(mark); continue; }
    same.names.add(...mark.names);
    same.at = mark.at;
    if (same.names.size > 1) same.text = `${same.names.size} members ${what}`;
    if (mark.to !== null) same.to = Math.max(same.to, mark.to);
  }
  return all;
}

const gap_marks = () => known.gaps.map(({from, to}) => ({from, to, at: (from + to) / 2, text: 'no data', kind: 'gap'}));

const decades_ago = time => Math.log10(1 + Math.max(0, agent_time() - time));

function strip_size() {
  const {left, width, height} = $('history').getBoundingClientRect();
  const is_narrow = width < 860;
  const right = width - (is_narrow ? 8 : 28);
  const scale = (right - 8) / STRIP_DECADES;
  return {left, width, is_narrow, right, scale, base: height - 34, place: time => right - decades_ago(time) * scale};
}

let targets = [];  // where the marks are drawn: {at, x, y, radius}, and the box of the `text`

// A text stands to the left of its bar if there is room, and else above its mark. `lanes` has the stretches that are taken.
function draw_mark(mark, {width, is_narrow, base, place}, lanes, is_minority) {
  // Of trouble that hasn't ended, a stale page knows only that it lasted until the page's time.
  const [x, end] = [Math.max(8, place(mark.from)), place(mark.to ?? (view.state === 'stale' ? view.at : agent_time()))];
  const is_calm = !mark.kind || mark.kind === 'gap' || (is_minority && mark.to === null);
  const font = font_of(is_narrow ? 13 : 16, is_calm ? 400 : 600);
  const text = end_that_fits(mark.text, font, mark.kind && x > 150 ? x - 16 : width - 36);
  const text_width = width_of(text, font) + 12;
  const is_beside = mark.kind && x - text_width - 2 >= 0;
  const middle = Math.min(Math.max(x, text_width / 2), width - 12 - text_width / 2);
  const [from, to] = is_beside ? [x - text_width - 6, end + 6] : [middle - text_width / 2, Math.max(middle + text_width / 2, end + 6)];
  const needed = lane => lanes.slice(lane, lane + (is_beside ? 1 : 2));
  const is_free = lane => needed(lane).flat().every(taken => from >= taken[1] || to <= taken[0]);
  const lane = is_narrow && !mark.kind ? -1 : [0, 1, 2].findIndex(is_free);
  if (lane >= 0) needed(lane).forEach(taken => taken.push([from, to]));
  const y = lane >= 0 ? base - 18 - lane * (is_narrow ? 25 : 33) : base;  // Without a text, it is on the line, where it covers nothing.
  const colour = is_calm ? 'var(--third)' : `var(--${mark.kind})`;
  const radius = mark.kind && mark.kind !== 'gap' ? 7.5 : 4.5;
  targets.push({at: mark.at, x, y, radius,
    text: lane >= 0 && (is_beside ? {left: from + 4, right: x, y} : {left: from + 6, right: from + text_width - 6, y: y - 17})});
  return svg('g', {class: mark.kind === 'gap' && 'gap'}, svg('title', {}, `${mark.text}, ${clock(mark.from)}`),
    mark.kind && svg('path', {d: `M${x},${y}H${Math.max(end, x + .1)}`, stroke: colour, 'stroke-width': 6, 'stroke-linecap': 'round'}),
    svg('circle', {cx: x, cy: y, r: radius, fill: colour}),
    lane >= 0 && svg('text', {class: is_calm ? 'calm' : mark.kind, style: `font:${font}`,
      ...is_beside ? {x: x - 14, y: y + 5, 'text-anchor': 'end'} : {x: middle, y: y - 12, 'text-anchor': 'middle'}}, text));
}

function show_history(is_minority) {
  const size = strip_size();
  const {width, is_narrow, base, place} = size;
  const now = agent_time();
  const ticks = [[0, 'now'], [10, '10 s'], [60, '1 min'], [600, '10 min'], [3600, '1 h'], [21600, '6 h'], [86400, '1 d'], [WEEK_S, '7 d ago']]
    .filter(([s]) => !is_narrow || [0, 60, 3600, 86400].includes(s));
  const pill = view.state === 'live' ? 'live' : `${duration(now - view.at)} ago`;
  const half = width_of(pill, font_of(14, 600)) / 2 + 12;
  const at = view.state === 'live' ? size.right : Math.max(8, place(view.at));
  const middle = Math.min(Math.max(at, half), width - half);
  const lanes = [[], [], [[middle - half, middle + half]]];
  const shown = [...marks(), ...gap_marks()].filter(m => (m.to ?? now) > now - WEEK_S)
    .sort(by(m => ['gap', ''].indexOf(m.kind), m => m.to === null ? 0 : 1, m => -m.from));
  targets = [];
  if (view.state !== 'past' && !press) release_strip();
  $('history').setAttribute('aria-valuenow', Math.round(view.at - now));
  $('history').setAttribute('aria-valuetext', view.state === 'live' ? 'live' : `${view.state}, ${clock(view.at)}`);
  patch($('history'), [svg('svg', {},
    svg('path', {d: `M0,${base}H${width}`, stroke: 'var(--line)'}),
    ticks.map(([s, text]) => [svg('path', {d: `M${place(now - s)},${base}v6`, stroke: 'var(--third)'}),
      svg('text', {class: 'small', style: `font:${font_of(is_narrow ? 12 : 14)}`, x: place(now - s), y: base + 21,
        'text-anchor': s === WEEK_S ? 'start' : is_narrow && s === 0 ? 'end' : 'middle', dx: s === WEEK_S ? -6 : is_narrow && s === 0 ? 8 : 0}, text)]),
    svg('path', {d: `M${at},${base}V12`, stroke: 'var(--text)', 'stroke-width': 2}),
    svg('g', {}, shown.map(mark => draw_mark(mark, size, lanes, is_minority)).reverse()),  // Trouble lies on top.
    svg('g', {style: 'cursor:ew-resize'},
      svg('rect', {x: middle - half, y: 0, width: 2 * half, height: 26, rx: 13, fill: 'var(--text)'}),
      svg('text', {x: middle, y: 18, 'text-anchor': 'middle', style: `fill:var(--ground);font:${font_of(14, 600)}`}, pill)))]);
}

// Shows another time, or with null the present. The parts around the strip change their height, but the strip stays where it is on the
// screen: the page scrolls, and where it can't, the strip gets a margin.
function go_to(time) {
  const {top} = $('history').getBoundingClientRect();
  const shift = () => $('history').getBoundingClientRect().top - top;
  release_strip();
  chosen_at = time;
  show();
  const scroll = Math.max(0, scrollY + shift());
  document.body.style.minHeight = `${scroll + innerHeight}px`;
  scrollTo(scrollX, scroll);
  $('history').style.setProperty('--held', `${Math.max(0, -shift())}px`);
}

function release_strip() {
  document.body.style.minHeight = '';
  $('history').style.removeProperty('--held');
}

function return_to_live() {
  release_strip();
  chosen_at = null;
  show();
}

const time_at = decades => decades < LIVE_DECADES ? null : agent_time() - (10 ** Math.min(decades, STRIP_DECADES) - 1);

function time_under({clientX}) {
  const {left, right, scale} = strip_size();
  return time_at((right - clientX + left) / scale);
}

// The time of the mark whose dot is near, or whose text is hit. On this scale, a pixel beside an old dot is an hour away from it.
function time_of_mark({clientX, clientY}, reach) {
  const {left, top} = $('history').getBoundingClientRect();
  const [x, y] = [clientX - left, clientY - top];
  const distance = target => Math.hypot(target.x - x, target.y - y) - target.radius;
  const [nearest] = targets.filter(target => distance(target) <= reach).sort(by(distance));
  return (nearest ?? targets.find(({text}) => text && x >= text.left && x <= text.right && Math.abs(y - text.y) <= 10))?.at;
}

// A finger that lands on the strip may want to scroll. So it chooses a time only by a tap, or once it has moved sideways.
let press = null;
let ended_press = null;  // for the click that follows it
$('history').addEventListener('pointerdown', event => {
  if (event.button !== 0) return;
  press = {x: event.clientX, y: event.clientY, chosen_before: chosen_at, is_mouse: event.pointerType === 'mouse'};
  $('history').setPointerCapture(event.pointerId);
});
$('history').addEventListener('pointermove', event => {
  if (!press) return;
  press.is_drag ||= Math.abs(event.clientX - press.x) > (press.is_mouse ? REACH_PX.mouse : Math.max(DRAG_PX, Math.abs(event.clientY - press.y)));
  if (press.is_drag) go_to(time_under(event));
});
$('history').addEventListener('pointerup', () => { [ended_press, press] = [press, null]; });
$('history').addEventListener('pointercancel', () => {  // The browser scrolls.
  if (press?.is_drag) go_to(press.chosen_before);
  press = null;
});
$('history').addEventListener('click', event => {
  if (event.detail === 0 || ended_press?.is_drag) return;
  const time = time_under(event);
  go_to(time && (time_of_mark(event, REACH_PX[ended_press?.is_mouse ? 'mouse' : 'touch']) ?? time));
});
$('history').addEventListener('keydown', event => {
  const step = {ArrowLeft: STEP_DECADES, ArrowDown: STEP_DECADES, ArrowRight: -STEP_DECADES, ArrowUp: -STEP_DECADES, Home: Infinity, End: -Infinity}[event.key];
  if (!step || event.altKey || event.metaKey) return;
  event.preventDefault();
  go_to(time_at(decades_ago(view.at) + step));
});
addEventListener('keydown', event => {
  if (event.key !== 'Escape' || view.state !== 'past') return;
  event.preventDefault();  // A search field would erase its text.
  return_to_live();
});
$('back').addEventListener('click', () => { $('history').focus({preventScroll: true}); return_to_live(); });
