// Keeps `known` up to date with the agent, and notes in `feed` how far that has succeeded. view.js draws the conclusion.
'use strict';
const DETAILED_DEATHS = 100;  // with more dead members, the page tells how many keys have moved, but draws no lines for them
const POLLED_MEMBERS = 12;    // up to this many members, the page reloads their round trips also without an event
// An answer costs the agent time for each member, so the page waits this long for each before it asks again.
const OVERVIEW_PAUSE_MS = 10;
const STATUS_PAUSE_MS = 2;
const EVENTS_ASKED = 2000;
const RETRY_MS = 500;
const EVIDENCE_SETTLES_S = 5;  // Within this time of the agent's return, its peers have recorded that.
const RECONNECT_AFTER_MS = 5000;  // of silence

const known = {info: null, members: [], registered: [], services: [], ring: {members: [], moved: []}, whys: new Map(), versions: new Map(), fault_seen_at: 0,
  told_events: [], has_earlier_events: false, own_evidence: [],  // as the agent has answered
  events: [], gaps: [], failures: []};                           // see derive_history()

// The times are those of Date.now().
const feed = {
  stream: null,          // the open event stream: {seq} of the agent's last event, and `is_loaded` once an overview has followed its start
  heard_at: Date.now(),  // of the stream's last line; 0 after it has failed
  behind_since: null,    // since when `known` lacks a change, or null
  current_at: 0,         // when `known` was last as new as the agent's state
  lag_s: 0,              // the agent's clock, minus ours
};
const agent_time = (ms = Date.now()) => ms / 1000 + feed.lag_s;
const pause = ms => new Promise(resolve => setTimeout(resolve, ms));

async function ask(path) {
  const reply = await fetch(path, {signal: AbortSignal.timeout(30000), cache: 'no-store'});
  if (!reply.ok) throw new Error(`${path}: ${reply.status}`);
  return reply.json();
}

let asked_at = 0;          // for the status, alone or in an overview
let events_version = '';   // the agent's epoch and seq that known.told_events belongs to
let is_loading = false;

// Loads until `known` has caught up with the stream.
async function load() {
  if (is_loading) return;
  is_loading = true;
  do {
    try {
      await load_overview();
      await ask_versions();
      await pause(OVERVIEW_PAUSE_MS * known.members.length);
    } catch (error) {
      feed.behind_since ??= asked_at;
      await pause(RETRY_MS);
    }
  } while (feed.stream && (!feed.stream.is_loaded || feed.behind_since !== null));
  is_loading = false;
}

async function load_overview() {
  const {stream} = feed;
  const began_at = asked_at = Date.now();
  const {time, info, members, services: registered, ring, status} = await ask(`v1/overview?detail=${DETAILED_DEATHS}`);
  const lag_s = time_of(time) - Date.now() / 1000;
  const version = `${info.epoch} ${info.seq} ${info.history?.loading}`;
  const events = version !== events_version && await ask(`v1/events?last=${EVENTS_ASKED}&since_s=${WEEK_S}`).catch(() => null);
  if (events) {
    Object.assign(known, {told_events: read_events(events), has_earlier_events: events.length >= EVENTS_ASKED});
    events_version = version;
  }
  Object.assign(known, {info, members, registered, ring});
  derive_history();
  Object.assign(feed, {lag_s, current_at: began_at});
  take_status(status);
  // Without its events, the page shows the overview, but stays stale.
  if (events !== null && stream && stream === feed.stream) {
    stream.is_loaded = true;
    feed.behind_since = info.seq < stream.seq ? began_at : null;
  }
  ask_why();  // Not awaited: other members may take a second to answer.
  show();
  if (events === null) throw new Error('no events');
}

function derive_history() {
  const {told_events, own_evidence, info, members, registered} = known;
  const gaps = gaps_in(told_events, info, own_evidence);
  const self = members.find(m => m.name === info.name);
  const events = self ? with_own_deaths(told_events, gaps, own_evidence, self) : told_events;
  Object.assign(known, {gaps, events, failures: failures_in(events, members, registered)});
}

// A service file gives no instance until its health check has passed once. While the status reports that as a fault, the page
// shows an unhealthy instance in its place, so that a service that fails after a reboot doesn't look healthy.
function with_missing_instances(all, members, status) {
  const services = new Map(all.map(s => [s.service, s]));
  const alive = new Set(members.filter(m => m.state === 'alive').map(m => m.name));
  for (const {service, declared = [], waits, starts, unreachable, switched_off} of status.services) {
    const faulty = new Set(status.faults.filter(fault => fault.service === service).flatMap(fault => fault.members));
    if (!faulty.size || switched_off) continue;
    const entry = services.get(service) || {service, ready: 0, instances: [], moved: []};
    const present = new Set([entry.instances.map(i => i.member), waits, starts, unreachable].flat());
    const missing = declared.filter(name => faulty.has(name) && alive.has(name) && !present.has(name)).map(member =>
      ({service, member, name: `${member}/${service}/1`, number: 1, share: 0, state: 'unhealthy', reason: 'it is declared, but isn’t ready', is_missing: true}));
    if (missing.length) services.set(service, {...entry, instances: entry.instances.concat(missing)});
  }
  return [...services.values()];
}

function take_status(status) {
  known.status = status;
  known.services = with_missing_instances(known.registered, known.members, status).filter(is_for_people);
  if (status.faults.length) known.fault_seen_at = agent_time();
}

// Without an event, only the status changes, since time alone ends a transition; the round trips of a small cluster;
// and the history, while an agent that has started reads its files.
async function refresh() {
  if (is_loading || Date.now() - asked_at < Math.max(2000, STATUS_PAUSE_MS * known.members.length)) return;
  if (known.members.length <= POLLED_MEMBERS || known.info.history?.loading) return load();
  const began_at = asked_at = Date.now();
  ask_why();
  await ask('v1/status').then(status => began_at === asked_at && take_status(status), () => { feed.behind_since ??= began_at; });
}

// A member's version changes only with its id. A member whose metadata is full announces none.
async function ask_versions() {
  if (known.members.every(m => known.versions.has(m.name + m.id))) return;
  try {
    const versions = new Map((await ask('v1/versions')).map(({name, version}) => [name, version]));
    known.versions = new Map(known.members.map(m => [m.name + m.id, versions.get(m.name)]));
  } catch (error) { /* The next load() asks again. */ }
  if (view.members) show_members();
}

// Each line of the stream has the number of the agent's last event.
function on_stream_line(line) {
  const is_first = !feed.stream;
  const stream = Object.assign(feed.stream ??= {}, {seq: JSON.parse(line).seq});
  if (is_first || stream.seq > known.info?.seq) feed.behind_since ??= Date.now();
  if (feed.behind_since === null) {
    feed.current_at = Date.now();
    refresh();
  } else {
    load();
  }
  look_up_key();
}

// Follows the cluster. The agent sends a line for each event, and at least one a second. A page that nobody sees lets go of
// its connection, because a browser opens only six to one agent.
async function follow() {
  const end = new AbortController();
  const end_if_hidden = () => document.hidden && end.abort();
  const end_after_silence = () => setTimeout(() => end.abort(), RECONNECT_AFTER_MS);
  let silence = end_after_silence();
  document.addEventListener('visibilitychange', end_if_hidden);
  try {
    end_if_hidden();
    const reply = await fetch('v1/events?follow', {signal: end.signal, cache: 'no-store'});
    const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ''; reply.ok;) {
      const {value, done} = await reader.read();
      // Timers stop while a laptop sleeps, and a line that has waited for it to wake is no news.
      if (done || feed.stream && Date.now() - feed.heard_at > RECONNECT_AFTER_MS) break;
      feed.heard_at = Date.now();
      clearTimeout(silence);
      silence = end_after_silence();
      const lines = (rest + value).split('\n');
      rest = lines.pop();
      if (lines.length) on_stream_line(lines.at(-1));
    }
  } catch (error) { /* The agent has stopped, or the page is hidden. */ }
  end.abort();
  clearTimeout(silence);
  document.removeEventListener('visibilitychange', end_if_hidden);
  Object.assign(feed, {stream: null, heard_at: 0});
  show();
  if (!document.hidden) return setTimeout(follow, RETRY_MS);
  document.addEventListener('visibilitychange', () => { feed.heard_at = Date.now(); follow(); show(); }, {once: true});
}

// The evidence about the agent's own member, after each time that the agent didn't observe. The agent asks its peers for it.
let own_evidence_at = 0;  // by the agent's clock
async function ask_own_evidence() {
  const now = agent_time();
  const ends = [...known.gaps.map(gap => gap.to), ...known.told_events.filter(e => e.type === 'problem').map(e => e.at)];
  if (!ends.some(end => end <= now && own_evidence_at < end + EVIDENCE_SETTLES_S) || now - own_evidence_at < 1) return;
  try {
    known.own_evidence = (await ask('v1/why/' + encodeURIComponent(known.info.name))).evidence;
    own_evidence_at = now;
  } catch (error) { /* The next call asks again. */ }
  derive_history();
}

// The evidence about the members in trouble: at most four, and again only when their state changes.
let is_asking = false;
async function ask_why() {
  if (is_asking) return;
  is_asking = true;
  const troubled = known.members.filter(is_troubled).sort(by(m => -time_of(m.since))).slice(0, 4);
  await Promise.all([ask_own_evidence(), ...troubled.map(async member => {
    const key = member.id + member.state;
    const old = known.whys.get(member.name);
    if (old && old.key === key && (member.state === 'dead' || Date.now() - old.at < 2000)) return;
    try {
      known.whys.set(member.name, {key, at: Date.now(), ...await ask('v1/why/' + encodeURIComponent(member.name))});
    } catch (error) { /* The page is complete without it. */ }
  })]);
  is_asking = false;
}
