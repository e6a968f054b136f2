// The list of members. The filter and the open member are in the URL: ?name=&service=&zone=&tag=&member=
'use strict';
const ROWS_AT_ONCE = 100;
const EVENTS_OF_MEMBER = 10;
const FILTERS = ['name', 'service', 'zone', 'tag'];
const WORST_FIRST = ['dead', 'suspect', 'unhealthy', 'maintenance', 'draining', 'alive', 'left'];

let rows_max = ROWS_AT_ONCE;
let listed = {};  // the rows, and what they were made from

const tags_of = owner => Object.entries(owner.tags || {}).filter(([name]) => !/^memberd[-.]/.test(name));
const tag_text = ([name, value]) => value === '' ? name : `${name}=${value}`;
const tone_of = state => ({dead: 'dead', gone: 'dead', suspect: 'suspect', unhealthy: 'suspect'})[state] || '';

// All members, worst first. Made once for each answer of the agent, so that a keystroke needs no sort.
function all_rows() {
  if (listed.made_from === view.made_from) return listed.rows;
  const in_faults = new Set(view.faults.flatMap(fault => fault.members));
  const rows = view.members.map(member => {
    const instances = instances_of(member);
    const condition = condition_of(member);
    const tags = [member, ...instances].flatMap(tags_of).flatMap(tag => [tag[0], tag_text(tag)]);
    const values = {name: [member.name], service: instances.map(i => i.service), zone: [member.zone], tag: tags};
    for (const filter of FILTERS) values[filter] = values[filter].map(value => value.toLowerCase());
    // A member that a fault names comes before those that an operator has taken out.
    const rank = Math.min(WORST_FIRST.indexOf(condition), in_faults.has(member.name) ? WORST_FIRST.indexOf('unhealthy') + .5 : Infinity);
    return {member, instances, condition, values, rank};
  }).sort(by(row => row.rank, row => row.member.name));
  listed = {made_from: view.made_from, rows};
  return rows;
}

// A filter matches a part of a value. But a whole service, zone or tag matches only itself: eu-1 is not eu-10.
function matching(all) {
  let rows = all;
  for (const filter of FILTERS) {
    const wanted = (query.get(filter) || '').trim().toLowerCase();
    if (!wanted) continue;
    const is_whole = filter !== 'name' && all.some(row => row.values[filter].includes(wanted));
    rows = rows.filter(row => row.values[filter].some(value => is_whole ? value === wanted : value.includes(wanted)));
  }
  return rows;
}

// "web ×4" stands for four instances in the same state.
function service_labels(instances) {
  const groups = new Map();
  for (const instance of instances) add_to(groups, `${instance.service} ${instance.state}`, instance);
  return [...groups.values()].map(group => {
    const [{service, state}] = group;
    return [html('span', {class: `word ${tone_of(state)}`}, swatch(service),
      service + (group.length > 1 ? ` ×${group.length}` : '') + (state === 'ready' ? '' : ` (${state})`)), ' '];
  });
}

function event_text({type, member, instance, change, state, maintenance, is_start, is_learned}) {
  if (is_start) return 'started';
  const what = instance ? `${instance.service} ${change === 'changed' ? instance.state : change}${instance.reason ? `: ${instance.reason}` : ''}`
    : type === 'link' ? `link ${state}` : is_learned && is_present(member) ? `already ${type} when ${known.info.name} started`
    : !(type === 'updated' && maintenance) && type + (member.cause ? `: ${member.cause}` : '');
  const reason = maintenance === 'started' && member.tags.maintenance;
  return [what, maintenance && `maintenance ${maintenance}${reason ? `: ${reason}` : ''}`].filter(Boolean).join(', ');
}

function instance_text({state, reason, problem, address, share, service, ...instance}) {
  const keys = share !== undefined && state !== 'gone' && `${percent(share)} of ${service}’s keys`;
  const why = state !== 'gone' && (reason || problem);
  return [html('div', {class: tone_of(state)}, unbroken(state + (why ? `: ${why}` : ''))),
    unbroken([address, keys, ...tags_of(instance).map(tag_text)].filter(Boolean).join(', '))];
}

function details({member, instances}) {
  const events = known.events.filter(e => e.member?.name === member.name && e.at <= view.at + 1).sort(by(e => -e.at));
  const part = (title, pairs, rest) => html('div', {}, html('h3', {}, title), pairs.length === 0 ? 'None.'
    : html('dl', {}, pairs.map(([term, text]) => [html('dt', {}, term), html('dd', {}, text)])), rest);
  const facts = [['State', `${member.state}${for_how_long(member)}${member.cause ? `: ${member.cause}` : ''}`],
    ['Answers in', view.state === 'live' && member.state === 'alive' && typeof member.rtt_ms === 'number' && `${member.rtt_ms.toFixed(1)} ms`],
    ['Tags', tags_of(member).map(tag_text).join(', ')]];
  return html('tr', {class: 'details', 'data-key': `details of ${member.name}`}, html('td', {colspan: 7}, html('div', {},
    part('Instances', instances.map(instance => [`${instance.service}/${instance.number}`, instance_text(instance)])),
    part('Recent events', events.slice(0, EVENTS_OF_MEMBER).map(e => [view.state === 'live' ? `${duration(view.at - e.at)} ago` : clock(e.at), unbroken(event_text(e))]),
      events.length > EVENTS_OF_MEMBER ? `And ${events.length - EVENTS_OF_MEMBER} earlier: “memberctl events” lists them.`
        : known.has_earlier_events && html('div', {}, `This page has only the cluster’s last ${EVENTS_ASKED.toLocaleString('en')} events: “memberctl events” lists earlier ones.`)),
    part('Member', facts.filter(([, text]) => text).map(([term, text]) => [term, unbroken(text)])))));
}

function member_row(row) {
  const {member, instances, condition} = row;
  const is_open = query.get('member') === member.name;
  const version = known.versions.get(member.name + member.id);
  const share = share_of(member);
  const cell = content => html('td', {class: !content?.length && 'none'}, content?.length ? content : '–');
  return [html('tr', {'data-member': member.name, 'data-key': `row of ${member.name}`, class: is_open && 'open'},
    html('td', {}, html('button', {type: 'button', 'aria-expanded': String(is_open)}, member.name), ephemeral_s(member) > 0 && html('small', {}, 'ephemeral')),
    html('td', {class: tone_of(condition)}, condition, member.state !== 'alive' && for_how_long(member)),
    html('td', {class: share === undefined ? 'share none' : 'share'}, share === undefined ? '–' : [percent(share), html('span', {}, ` of ${ring_name()}`)]),
    cell(member.address), html('td', {class: member.zone ? 'zone' : 'none'}, html('span', {}, member.zone || '–')), cell(version), cell(service_labels(instances))), is_open && details(row)];
}

// "27 members, 80 left": as in the headline, those that have left don't count as members.
function count_text(rows, all) {
  if (!view.has_data) return `No data${as_of()}`;
  const [matching_left, left] = [rows, all].map(some => some.filter(row => row.condition === 'left').length);
  const part_of = number => rows.length < all.length ? `${number} of ` : '';
  return part_of(rows.length - matching_left) + count(all.length - left, 'member') + as_of() + (left ? `, ${part_of(matching_left)}${left} left` : '');
}

function show_members() {
  const all = all_rows();
  const rows = matching(all);
  const kept = [query.get('member'), document.activeElement.closest('[data-member]')?.dataset.member];
  const shown = rows.filter((row, i) => i < rows_max || kept.includes(row.member.name));
  $('members').hidden = false;
  patch($('count'), [count_text(rows, all)]);
  patch($('share'), [`Share of ${ring_name()}`]);
  patch($('rows'), rows.length ? shown.map(member_row) : [html('tr', {}, html('td', {colspan: 7}, all.length ? 'No member matches the filter.' : 'None are known.'))]);
  $('more').hidden = shown.length === rows.length;
  patch($('more'), [`Show more (${rows.length - shown.length} not shown)`]);
}

for (const input of $('members').querySelectorAll('input')) {
  input.value = query.get(input.name) || '';
  input.addEventListener('input', () => { rows_max = ROWS_AT_ONCE; set_query(input.name, input.value); show_members(); });
}
$('rows').addEventListener('click', ({target}) => {
  const name = target.closest('tr')?.dataset.member;
  const is_selecting = !getSelection().isCollapsed && !target.closest('button');
  if (!name || is_selecting) return;
  set_query('member', query.get('member') === name ? '' : name);
  show_members();
});
$('more').addEventListener('click', () => {
  const names = () => [...$('rows').querySelectorAll('button')];
  const before = new Set(names());
  rows_max *= 2;
  show_members();
  // A hidden button can't keep the focus.
  if ($('more').hidden) names().find(button => !before.has(button))?.focus();
});
