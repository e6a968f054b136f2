// Reads the agent's history: what each event means, which failures it shows, and the members at an earlier time.
'use strict';
const LEARNING_S = 2;  // An agent that starts learns of the other members within this time, if a seed answers.

// The lease store and its setup are services too, but no keys belong to them.
const is_for_people = service => !['memberd-store', 'memberd-store-setup'].includes(service.service);
const is_present = member => member.state !== 'dead' && member.state !== 'left';
const is_troubled = member => member.state === 'suspect' || member.state === 'dead';

// An agent that starts has an event for each member that it learns of, although nothing has happened to that member.
// `start` is the event of the agent's own arrival. A generation begins at the time of the member's start.
const is_learned = ({time, member}, start) => member.generation < start.member.generation || time_of(time) - time_of(start.time) < LEARNING_S;

// Adds to each event `at`, the time of what it tells; `is_start` and `is_learned`; and `maintenance`, if one has 'started' or 'ended'.
function read_events(events) {
  let start;
  let met = new Set();               // the members that this run of the agent has told of
  const in_maintenance = new Map();  // by member
  return events.filter(e => !e.instance || is_for_people(e.instance)).map(told => {
    const event = {...told, at: time_of(told.time), is_start: told.seq === 1 && told.type === 'alive'};
    if (!told.member) return event;
    const member = event.member = {services: [], tags: {}, ...told.member};
    if (event.is_start) [start, met] = [event, new Set()];
    event.is_learned = Boolean(start) && event.type === member.state && !met.has(member.name) && is_learned(event, start);
    met.add(member.name);
    if (event.is_learned && !is_present(member)) event.at = Math.min(event.at, time_of(member.since));
    if (!is_present(member)) return event;
    const is_so = 'maintenance' in member.tags;
    const was_so = in_maintenance.get(member.name) ?? (is_so && event.type !== 'updated');
    if (is_so !== was_so && !event.is_learned) event.maintenance = is_so ? 'started' : 'ended';
    in_maintenance.set(member.name, is_so);
    return event;
  });
}

// The members before the first of these events, by name. Each counts as well and as serving what it has at its first event,
// unless that event is its arrival. The event of a death lists no instances, so the gone ones of `services` stand in.
function members_before(events, members, services) {
  const before = new Map(members.map(m => [m.name, m]));
  const lost = new Map();
  for (const {gone, share, ...instance} of services.flatMap(s => s.instances)) if (gone) add_to(lost, instance.member, {...instance, state: 'ready'});
  for (const {type, member, instance, change, is_learned} of events.filter(e => e.member).reverse()) {
    const others = (type === 'dead' && lost.get(member.name) || member.services).filter(i => !instance || i.name !== instance.name);
    const served = instance && change !== 'started' ? [...others, {...instance, state: 'ready'}] : others;
    if (type === 'alive' || is_learned) before.delete(member.name);
    else before.set(member.name, {...member, state: 'alive', cause: '', since: type === member.state ? null : member.since, services: served});
  }
  return before;
}

// The members at a moment. A dead one lists the instances that it had.
function members_at(moment, {events, members, services}) {
  const then = members_before(events, members.filter(m => time_of(m.since) <= moment), services);
  for (const {type, member} of events.filter(e => e.member && time_of(e.time) <= moment)) {
    if (type === 'forgotten') then.delete(member.name);
    else then.set(member.name, member.state === 'dead' ? {...member, services: then.get(member.name)?.services || []} : member);
  }
  // A member that was forgotten while the agent was down has no event for that. The agent's next run just never tells of it.
  const start = events.findLastIndex(e => e.is_start && e.at <= moment);
  const told = new Set([...events.slice(Math.max(0, start)).map(e => e.member), ...members].map(m => m?.name));
  return [...then.values()].filter(m => m.state !== 'left' && told.has(m.name));
}

// The services that a member's tags report as failed, or as declared and missing (PROTOCOL.md, "Status tags").
function reported_services({tags = {}}) {
  const values = prefix => Object.keys(tags).filter(key => key.startsWith(prefix)).sort(in_words).map(key => tags[key]);
  return [...values('memberd-failed-').map(text => text.match(/^\S+ \S+ \S+ ([^/]+)/)?.[1]),
    ...[...values('memberd-findings-').join('').matchAll(/\["(?:missing|no-candidate)","([^"]+)"/g)].map(found => found[1])];
}

const REASON_STARTING = 'it is starting';  // LOCAL_API.md, "Texts with fixed words"

// The failures that the history shows, as {kind, name, from, to}; `to` is null if it shows no end. A member is 'dead', an instance
// 'unhealthy', and a service 'down': it has no ready instance, and a failure is the cause, rather than a drain or an orderly stop.
function failures_in(events, members, services) {
  const spans = [];
  const open = new Map();
  const note = (kind, name, is_so, at) => {
    const key = `${kind} ${name}`;
    if (is_so === open.has(key)) return;
    if (is_so) {
      spans.push({kind, name, from: at, to: null, is_failure: kind !== 'down'});
      open.set(key, spans.at(-1));
    } else {
      open.get(key).to = at;
      open.delete(key);
    }
  };
  const services_of = (member, is_wanted = () => true) => (member?.services || []).filter(i => is_for_people(i) && is_wanted(i)).map(i => i.service);
  const ready_services = member => services_of(member, i => is_present(member) && i.state === 'ready');
  const latest = members_before(events, members, services);
  const ready = new Map();  // by service: the number of instances
  const add_ready = (member, step) => ready_services(member).forEach(service => ready.set(service, (ready.get(service) || 0) + step));
  for (const member of latest.values()) add_ready(member, 1);
  for (const event of events.filter(e => e.member)) {
    const member = event.type === 'forgotten' ? {...event.member, state: 'left'} : event.member;
    const [at, before] = [event.at, latest.get(member.name) || {state: 'left'}];
    latest.set(member.name, member);
    add_ready(before, -1);
    add_ready(member, 1);
    if (before.state === 'dead' && member.state === 'left') open.get(`dead ${member.name}`).is_final = true;
    if (before.state === 'dead' && event.is_learned && !event.is_start && is_present(member)) open.get(`dead ${member.name}`).is_end_unseen = true;
    note('dead', member.name, member.state === 'dead', at);
    const unhealthy = services_of(member, i => is_present(member) && i.state === 'unhealthy' && !i.reason?.startsWith(REASON_STARTING));
    const failed = member.state === 'dead' ? ready_services(before) : [...unhealthy, ...reported_services(member)];
    for (const service of new Set([...services_of(before), ...services_of(member), ...failed])) {
      note('unhealthy', `${service} on ${member.name}`, unhealthy.includes(service), at);
      note('down', service, ready.get(service) === 0, at);
      if (ready.get(service) === 0 && failed.includes(service)) open.get(`down ${service}`).is_failure = true;
    }
  }
  return spans.filter(span => span.is_failure);
}
