// The field for a key. The agent finds the owners on the ring that is drawn, so the page needs no hash ring of its own.
'use strict';
const KEY_COPIES = 3;        // as in `memberctl ring lookup`
const KEY_BYTES_MAX = 4096;  // A byte takes up to three in a URL, and the agent reads 16 KiB of a request.
const LOOKUP_PAUSE_MS = 200;

let wanted_key = query.get('key');  // or null
let looked_up = {};                 // {key, ring, names, at, has_failed}, the owner first; without `names` if the agent has never answered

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
    const [key, ring, at] = [wanted_key, view.ring, Date.now()];
    looked_up = await ask(`v1/owners?${new URLSearchParams({key, copies: KEY_COPIES, ...ring && {service: ring}})}`).then(
      ({owners}) => ({key, ring, at, names: Object.values(owners)[0].map(one => one.name)}),
      () => looked_up.key === key && looked_up.ring === ring ? {...looked_up, has_failed: true} : {key, ring});
    show_lookup();
    await pause(LOOKUP_PAUSE_MS);
  }
  is_looking_up = false;
}

// The sentence, and the owner that the ring marks. An answer is in the present tense only on a live page, and while the agent renews it.
function lookup_answer() {
  if (is_ring_unknown()) return {text: ['There is no such service: ', html('b', {}, unbroken(view.ring)), '. Choose another ring in the list.']};
  if (wanted_key === null) return {text: []};
  if (is_too_long(wanted_key)) return {text: [`This key is too long: the limit is ${KEY_BYTES_MAX.toLocaleString('en')} bytes.`]};
  if (view.state === 'past') return {text: ['The agent knows only the present owner.']};
  const key = wanted_key === '' ? 'The empty key' : html('code', {}, wanted_key);
  const is_answered = looked_up.key === wanted_key && looked_up.ring === view.ring;
  if (!is_answered && view.cause !== 'silent') return {text: []};
  if (!is_answered || !looked_up.names) return {text: [key, ' can’t be looked up: the agent doesn’t answer.']};
  const is_new = view.state === 'live' && !looked_up.has_failed && Date.now() - looked_up.at < SILENCE_MS + CATCH_UP_MS;
  const where = ` on ${ring_name()}${is_new ? '' : ` at ${clock(agent_time(looked_up.at))}`}.`;
  const [owner, ...replicas] = looked_up.names;
  if (!owner) return {text: [key, is_new ? ' has no owner' : ' had no owner', where]};
  return {owner: is_new && owner, text: [key, is_new ? ' belongs to ' : ' belonged to ', html('b', {}, unbroken(owner)), unbroken(where),
    replicas.length > 0 && unbroken(` ${replicas.length > 1 ? 'Replicas' : 'Replica'}: ${list(replicas)}.`)]};
}

// An outline around the owner's arc or tick, and a key on the arc, or beside the tick.
function draw_owner(name) {
  const {items, pieces, radius, thickness, is_large} = drawn_ring;
  const piece = pieces.get(name);
  if (!piece) return [];
  const scale = Math.max(.6, thickness / 38);
  const inset = is_large ? thickness + 3 + 15 * scale : thickness / 2;
  const place = `translate(${point(radius - inset, (piece.from + piece.to) / 2)}) scale(${scale})`;
  const line = {fill: 'none', 'stroke-linejoin': 'round', 'stroke-linecap': 'round'};
  return [svg('title', {}, `${name} owns the key on ${ring_name()}`),
    items.length > 1 && svg('path', {...line, d: sector(radius - thickness - 3, radius + 3, piece.from, piece.to), stroke: 'var(--text)', 'stroke-width': 3}),
    svg('g', {transform: place}, svg('circle', {r: 15, fill: 'var(--text)'}),
      svg('path', {...line, d: 'M-2,0a3.5,3.5 0 1 0 0,.1H9v4M5,0v3', stroke: 'var(--ground)', 'stroke-width': 2}))];
}

// Leaves the rest of the ring alone, whose drawing is slow in a large cluster.
function show_lookup() {
  if (!view.members) return;
  const {text, owner} = lookup_answer();
  patch($('owners'), text);
  patch($('owner-mark'), draw_owner(owner));
}

$('key').value = wanted_key ?? '';
$('key').addEventListener('input', ({target: {value}}) => {
  wanted_key = value || null;
  set_query('key', is_too_long(value) ? '' : value);  // The agent would refuse a reload with such a URL.
  look_up_key();
  show_lookup();
});
