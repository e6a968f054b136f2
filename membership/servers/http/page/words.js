// The headline, and the sentences below it.
'use strict';
const SAME_FAULT_S = 3;  // One fault that takes several members is declared in steps.
const FAULTS_SHOWN = 4;
const SHARES_SHOWN = 2;  // beside that of the ring that is drawn
const RECOVERY_SHOWN_S = 86400;
const RECOVERIES_SHOWN = 3;

// What happened to a dead member, in at most three steps of [time, text].
function story_of(member) {
  const why = known.whys.get(member.name);
  const pieces = (why && why.evidence || []).filter(e => Math.abs(time_of(e.time) - time_of(member.since)) < 20);
  const step = (kinds, text) => {
    const found = pieces.filter(e => is_of_kind(e, kinds));
    const names = [...new Set(found.map(e => e.source))].sort();
    return found.length > 0 && [Math.min(...found.map(e => time_of(e.time))), text + (names.length < 3 ? list(names) : count(names.length, 'member'))];
  };
  return [step(['linklost'], 'connections closed, seen by '), step(['suspected'], 'suspected by '),
    step(['declareddead'], 'declared dead by ')].filter(Boolean).sort(by(one => one[0]));
}

// Finds a tag that all of these members have, and no other member.
function common_tag(members) {
  if (members.length < 2) return null;
  for (const [key, value] of Object.entries(members[0].tags).filter(([name]) => !name.startsWith('memberd-'))) {
    const owners = known.members.filter(member => member.tags[key] === value);
    if (owners.length === members.length && members.every(member => member.tags[key] === value)) return `${key}=${value}`;
  }
  return null;
}

// The share of a service's keys, or without one of the cluster's, that these moves have given to new owners. The agent
// computes the moves on today's ring. So this is 0 once that ring has changed by more than these deaths, or if these members
// had inherited keys at an earlier death.
function moved_share(moves, service) {
  const names = new Set(moves.map(m => member_of(m.from)));
  const deaths_of = dead => known.members.filter(m => dead.has(m.name)).map(m => time_of(m.since));
  const deaths = deaths_of(new Set((service || known.ring).moved.map(m => member_of(m.from))));
  const first_death = Math.min(...deaths_of(names));
  if (Math.min(...deaths) < first_death - SAME_FAULT_S) return 0;
  const is_change = e => ['alive', 'left', 'forgotten'].includes(e.type) ||
    (service ? e.instance?.service === service.service :
      e.evens_shares || e.type === 'ring' && deaths.every(time => Math.abs(time_of(e.time) - time) > SAME_FAULT_S));
  const is_known = !known.has_earlier_events || time_of(known.events[0]?.time) <= first_death;
  return moves.length && is_known && !known.events.some(e => is_change(e) && time_of(e.time) > first_death) ? sum(moves.map(m => m.share)) : 0;
}

// The share of the members' ring that moved at a member's latest death, as in `memberctl why`. Unlike moved_share(), it stays true when
// the ring changes again. Undefined if the history doesn't tell: it keeps only the largest transfers of a ring event.
function recorded_share(name) {
  const death = known.events.findLastIndex(e => e.type === 'dead' && e.member.name === name);
  const ring = death >= 0 && !known.events[death].is_learned && known.events.slice(death).find(e => e.type === 'ring');
  if (!ring?.transfers || !(ring.moved_share - sum(ring.transfers.map(one => one.share)) < 1e-9)) return undefined;
  return sum(ring.transfers.filter(one => one.from === name && one.to).map(one => one.share)) || undefined;
}

// The shares that these dead members have lost: always that of the ring that is drawn, and of a few other services.
function moved_of(names) {
  const shares = new Map();  // by ring
  if (!view.ring) shares.set('', names.size === 1 && recorded_share(...names) || moved_share(known.ring.moved.filter(m => names.has(m.from))));
  for (const service of known.services) {
    const gone = new Set(service.instances.filter(i => i.gone && names.has(i.member)).map(i => i.name));
    shares.set(service.service, moved_share(service.moved.filter(m => gone.has(m.from)), service));
  }
  const part = ring => `${percent(shares.get(ring))} of ${ring ? `${ring}’s keys` : 'the keys on the members’ ring'}`;
  const drawn = shares.get(view.ring) > 0 ? [part(view.ring)] : [];
  const others = [...shares.keys()].filter(ring => ring !== view.ring && shares.get(ring) > 0);
  const parts = [...drawn, ...others.length > SHARES_SHOWN ? [`${drawn.length ? 'keys' : 'Keys'} of ${count(others.length, 'service')}`] : others.map(part)];
  return parts.length ? `${list(parts)} moved.` : '';
}

// Describes a fault that the agent reports. For dead members, the page adds what happened, and where their keys are.
function fault_case(fault) {
  const named = new Set(fault.members);
  const dead = fault.service ? [] : known.members.filter(m => m.state === 'dead' && named.has(m.name));
  const tag = common_tag(dead);
  const steps = dead.length !== 1 ? [] : story_of(dead[0]).map(([time, text]) =>
    [html('dt', {}, new Date(time * 1000).toTimeString().slice(0, 8) + (time % 1).toFixed(3).slice(1)), html('dd', {}, unbroken(text))]);
  // The fault's age keeps growing between the agent's answers. On a stale page, it counts back from the page's time.
  const aged = fault.service || !fault.since ? fault.text : fault.text.replace(/[\d.]+ (s|min|h|d)\b/, duration(view.at - time_of(fault.since)));
  const text = view.state === 'live' ? aged : aged.replace(/(\d (?:s|min|h|d)) ago\b/g, '$1 earlier');
  const subject = [fault.service, ...fault.members].find(name => name && text.startsWith(name)) || '';
  return html('div', {class: `case ${dead.length || fault.level > 1 ? 'dead' : 'suspect'}`},
    html('p', {}, html('b', {}, unbroken(subject)), unbroken(text.slice(subject.length)), ' ', dead.length > 0 && unbroken(moved_of(new Set(dead.map(m => m.name))))),
    tag && html('div', {}, `All ${dead.length} have the tag `, html('code', {}, unbroken(tag)), ', and no other member has it.'),
    html('dl', {}, steps, html('dt', {}, 'Next'), html('dd', {}, html('code', {}, unbroken(fault.next)))));
}

function last_change() {
  const last = marks().at(-1);
  return last ? `The last change was ${duration(view.at - last.from)} ago: ${last.text}.` : '';
}

// What was down in the last day, when, and for how long: outages of services first, and of each kind the latest first.
function recoveries() {
  const ended = known.failures.filter(one => one.to !== null && view.at - one.to < RECOVERY_SHOWN_S);
  // An instance whose failure was exactly a service's outage needs no sentence of its own.
  const outages = new Set(ended.filter(one => one.kind === 'down').map(one => `${one.from} ${one.to}`));
  const worst = ended.filter(one => one.kind !== 'unhealthy' || !outages.has(`${one.from} ${one.to}`))
    .sort(by(one => ['down', 'dead', 'unhealthy'].indexOf(one.kind), one => -one.to));
  return worst.length > 0 && html('div', {class: 'sub', id: 'recoveries'},
    worst.slice(0, RECOVERIES_SHOWN).map(({kind, name, from, to, is_final, is_end_unseen}) =>
      html('p', {}, unbroken(is_final ? `${name} died at ${clock(from)}, and was removed.`
        : is_end_unseen ? `${name} died at ${clock(from)}, and was back by ${clock(to)}.` : `${name} was ${kind} for ${duration(to - from)}, from ${clock(from)}.`))),
    worst.length > RECOVERIES_SHOWN && html('p', {}, `And ${worst.length - RECOVERIES_SHOWN} more: see “memberctl events --since 1d”.`));
}

// Why the page has no data for its time, and whether the agent's peers held it dead then.
function no_data_text() {
  const gap = gap_at(view.at, known.gaps);
  if (!gap) return [`The history on this page begins at ${clock(history_begins())}.`];
  const {name} = known.info;
  const deaths = known.failures.filter(one => one.kind === 'dead' && one.name === name && one.to !== null && gap_at(one.from, [gap]));
  const [length, began, ended] = [duration(gap.to - gap.from), clock(gap.from), clock(gap.to)];
  const reasons = {
    paused: `The agent on ${name} was paused for ${length}, from ${began}.`,
    clock: `The clock on ${name} jumped forward by ${length}, from ${began}, as it does after a pause of a virtual machine.`,
    several: `The agent on ${name} was paused several times between ${began} and ${ended}.`,
    down: `The agent on ${name} stopped after ${began}, and started again at ${ended}.`,
  };
  return [reasons[gap.cause], ...deaths.map(({from, to}) => `For the other members, ${name} was dead for ${duration(to - from)}, from ${clock(from)}.`)];
}

// The page's headline, and the text below it. Only a live page repeats the agent's verdict.
function words() {
  const {info, status: {exit, title, notes, own_view = []}} = known;
  const {state, members, faults} = view;
  const sub = text => text && html('p', {class: 'sub'}, unbroken(text));
  const cases = all => [all.slice(0, FAULTS_SHOWN).map(fault_case), all.length > FAULTS_SHOWN && sub(`And ${all.length - FAULTS_SHOWN} more: “memberctl” lists them.`)];
  if (state === 'past') {
    if (!view.has_data) return ['No data for that time.', no_data_text().map(sub)];
    const doubt = doubt_at(view.at, known.events);
    if (doubt) return ['No reliable data for that time.', sub(`The agent said: “${doubt}” The page shows what it knew.`), service_table()];
    const well = members.filter(m => m.state === 'alive' && condition_of(m) !== 'unhealthy' && !m.cause).length;
    return [`${well} of ${count(members.length, 'member')} ${well === 1 ? 'was' : 'were'} well.`, service_table()];
  }
  if (state === 'stale') {
    return [view.cause === 'silent' ? `No news from ${info.name} for ${duration(agent_time() - view.at)}.` : `Waiting for new data from ${info.name}.`,
      sub(`The page shows what it said${as_of()}.`), cases(faults), service_table()];
  }
  const first_step = members.length === 1 && !info.seeds.length && `Start the next agent with --join ${info.address}`;
  return [title, cases(faults), notes.map(sub),
    own_view.length > 0 && sub(`In the view of ${info.name}, which other members may not share:`), cases(own_view),
    (exit < 2 && recoveries()) || (!faults.length && sub(first_step || last_change())), service_table()];
}
