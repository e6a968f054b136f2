// Decides what the page shows. All parts draw from `view`, and none of them asks the clock or the feed whether its data is new.
//
//   live   The data is as new as the agent's last event. `at` is the present.
//   stale  The agent is silent, or has changes that the page lacks. `at` is when the data was last new, so all ages stop.
//   past   The reader has chosen `at` on the history strip. The members and instances are rebuilt from the events. For a time that
//          the agent didn't observe, there are none.
'use strict';
const SILENCE_MS = 3000;   // The agent sends a line each second.
const CATCH_UP_MS = 2000;  // The page has this time to load a change. With less, each event would make it flicker.
const SERVICE_COLOURS = 8;  // --s0 and so on; further services repeat them

let chosen_at = null;  // on the history strip, by the agent's clock
let view = {};         // the results of state_of_page() and cluster_at(), and `ring`: the service whose ring is drawn, or '' for the members' ring

// {state, at}; and for a stale page its `cause`: 'hidden', 'silent' or 'behind'.
function state_of_page() {
  const now = Date.now();
  const cause = document.hidden ? 'hidden' : now - feed.heard_at > SILENCE_MS ? 'silent'
    : !feed.stream?.is_loaded || now - (feed.behind_since ?? now) > CATCH_UP_MS ? 'behind' : null;
  const newest = agent_time(cause ? feed.current_at : now);
  if (chosen_at >= newest) chosen_at = null;  // The page knows nothing of that time.
  return chosen_at !== null ? {state: 'past', at: chosen_at} : {state: cause ? 'stale' : 'live', at: newest, cause};
}

const history_begins = () => Math.min(known.has_earlier_events ? Infinity : time_of(known.info.started), ...known.events.slice(0, 1).map(e => time_of(e.time)));

// The cluster at a moment in the past, or with null as the agent last told it. The agent tells only the present shares, moves and faults.
function cluster_at(moment) {
  const is_past = moment !== null;
  const has_data = !is_past || moment >= history_begins() && !gap_at(moment, known.gaps);
  const members = !is_past ? known.members : has_data ? members_at(moment, known) : [];
  const all = is_past
    ? members.flatMap(m => m.services.filter(i => is_for_people(i) && i.state !== 'ended').map(i => ({...i, member: m.name, gone: m.state === 'dead'})))
    : known.services.flatMap(s => s.instances);
  const instances = new Map();  // by member, worst first
  for (const instance of all.map(i => i.gone ? {...i, state: 'gone'} : i).sort(by(i => -badness_of(i)))) add_to(instances, instance.member, instance);
  const services = [...new Set([...known.services, ...all].map(one => one.service))];
  return {has_data, members, instances, services, made_from: [known.status, known.events, moment],
    faults: is_past ? [] : known.status.faults,
    shares: new Map(is_past ? [] : known.ring.members.map(m => [m.name, m.share])),
    colours: new Map(services.map((service, i) => [service, `var(--s${i % SERVICE_COLOURS})`])),
    has_one_domain: members.length > 1 && new Set(members.map(domain_of)).size === 1};
}

function update_view() {
  const state = state_of_page();
  const [status, events, moment] = view.made_from || [];
  const is_same = status === known.status && events === known.events && moment === chosen_at;
  view = {...view, cause: null, ...state, ...(known.info && !is_same && cluster_at(chosen_at)), ring: query.get('ring') || ''};
}

// Ends a heading or a caption, so that each part says of which time it tells.
const as_of = () => view.state === 'live' ? '' : ` at ${clock(view.at)}`;
const ring_name = () => view.ring ? `${view.ring}’s ring` : 'the members’ ring';
// A service without instances still exists if it is declared, or the history tells of it.
const is_ring_unknown = () => view.ring !== '' && !view.services.includes(view.ring) &&
  ![...known.status.services, ...known.events.flatMap(e => e.instance || e.member?.services || [])].some(one => one.service === view.ring);

// " for 3 min": how long a member has been in its state, if the history tells.
const age = member => view.at - time_of(member.since);
const for_how_long = member => member.since ? ` for ${duration(age(member))}` : '';

const badness_of = instance => ['draining', 'unhealthy'].indexOf(instance.state);
const instances_of = member => view.instances.get(member.name) || [];
const instances_on_ring = member => instances_of(member).filter(instance => instance.service === view.ring);

// A member's share of the ring that is drawn, or undefined.
function share_of(member) {
  if (!view.ring) return view.shares.get(member.name);
  const shares = instances_on_ring(member).filter(i => !i.gone && i.share !== undefined).map(i => i.share);
  return shares.length ? sum(shares) : undefined;
}

// One word for a member and its instances: the worst that is true.
function condition_of(member, instances = instances_of(member)) {
  if (member.state !== 'alive') return member.state;
  const states = [member.health, ...instances.map(instance => instance.state)];
  if (member.health !== 'ready' && 'maintenance' in member.tags) return 'maintenance';
  return ['unhealthy', 'draining'].find(state => states.includes(state)) || 'alive';
}

// Grey would read as down, so the members' ring has a colour too.
const colour_of = service => view.colours.get(service) || (service ? 'var(--other)' : 'var(--plain)');
const swatch = service => html('i', {style: `background:${colour_of(service)}`});
const ephemeral_s = member => Number(member.tags['memberd-ephemeral']) || 0;
const member_of = instance => instance.replace(/\/[^/]*\/\d+$/, '');

// The domain that all names have in common is left out in the ring and the history.
const domain_of = ({name}) => name.includes('.') ? name.slice(name.indexOf('.')) : '';
const short_name = member => view.has_one_domain ? member.name.split('.')[0] : member.name;

// The names of a fleet, such as ip-10-0-3-141.ec2.internal, differ at the end of their first label. So the domain is cut first, and then the beginning.
function fitted_name(member, max) {
  const name = short_name(member);
  const [host] = name.split('.');
  return name.length <= max ? name : host.length <= max ? host : '…' + host.slice(1 - max);
}
