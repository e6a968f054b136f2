// The times that the agent didn't observe, and what its peers saw of it meanwhile. An agent has no event for its own death.
'use strict';
const PING_INTERVAL_S = 1;  // A member may have failed this long before its peers' first sign of that.
const RETURN_SPREADS_S = 2;

const is_of_kind = (piece, kinds) => kinds.includes(piece.kind.replaceAll('-', ''));

// The end of the run whose last event is `last`. A crash leaves no event, so the run is known to have lasted only until that event,
// or until its peers first missed it.
function end_of_run(last, start, evidence) {
  const sign = evidence.find(piece => is_of_kind(piece, ['linklost', 'pingunanswered', 'declareddead']) &&
    time_of(piece.time) > time_of(last.time) && time_of(piece.time) < start.at);
  return Math.max(time_of(last.time), sign ? time_of(sign.time) - sign.age_ms / 1000 - PING_INTERVAL_S : 0);
}

// The times in which the agent didn't run, as {from, to, cause}, oldest first. `evidence` is about the agent's own member.
function gaps_in(events, info, evidence) {
  // A pause moves from `info` to an event, so two answers may both have it.
  const pauses = new Map([info.history, ...events].flatMap(one => one?.pauses || []).map(one => [one.from, one]));
  const paused = [...pauses.values()].map(({from, to, cause = 'paused'}) => ({from: time_of(from), to: time_of(to), cause}));
  const down = events.flatMap((event, i) => event.is_start && i > 0 ? [{from: end_of_run(events[i - 1], event, evidence), to: event.at, cause: 'down'}] : []);
  return [...paused, ...down].filter(gap => gap.from < gap.to).sort(by(gap => gap.from));
}

const gap_at = (moment, gaps) => gaps.find(gap => gap.from < moment && moment < gap.to);

// What the agent said at that moment, if it doubted its view or reached no other member.
function doubt_at(moment, events) {
  const said = events.findLast(e => (e.type === 'problem' || e.is_start) && e.at <= moment);
  return ['doubt', 'alone'].includes(said?.kind) ? said.text : undefined;
}

// The deaths that have ended, as {from, to}. Each peer has its own times, and the first ones count, as in `memberctl why`.
function deaths_in(evidence) {
  const died_at = new Map();  // by peer
  const seen = [];
  for (const piece of evidence) {
    const {source, time} = piece;
    if (is_of_kind(piece, ['declareddead', 'hearddead']) && !died_at.has(source)) died_at.set(source, time);
    if (piece.kind !== 'returned' || !died_at.has(source)) continue;
    seen.push({from: died_at.get(source), to: time});
    died_at.delete(source);
  }
  const deaths = [];
  for (const death of seen.sort(by(one => time_of(one.from)))) {
    const last = deaths.at(-1);
    if (!last || time_of(death.from) > time_of(last.to)) deaths.push(death);
    else if (time_of(death.to) < time_of(last.to)) last.to = death.to;
  }
  return deaths;
}

// Adds the events of the deaths that the agent has missed. Others don't count: a peer that was cut off itself declares all members dead.
function with_own_deaths(told, gaps, evidence, self) {
  const events = [...told];
  const own = told.filter(e => e.member?.name === self.name);
  const add = (state, time, member) => events.splice(events.findLastIndex(e => time_of(e.time) <= time_of(time)) + 1, 0,
    {type: state, time, at: time_of(time), member: {...member, state, since: time, cause: ''}});
  for (const {from, to} of deaths_in(evidence)) {
    const at = time_of(from);
    if (!gap_at(at, gaps) && !doubt_at(at, told)) continue;
    const member = (own.findLast(e => e.at <= at && is_present(e.member)) ?? own[0])?.member ?? self;
    add('dead', from, member);
    if (!own.some(e => e.type === 'alive' && e.at > at && e.at < time_of(to) + RETURN_SPREADS_S)) add('alive', to, member);
  }
  return events;
}
