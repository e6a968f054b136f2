// The table of services. Its counts are those of `memberctl services`, whose rules are in cli/commands/services.cpp.
'use strict';
const SERVICES_SHOWN = 12;
const GONE_S = 3600;

// The names of the instances that have ended in the last hour, alone or with their member, by service. Some may be back.
function gone_instances() {
  const gone = new Map();
  const note = ({service, name}) => gone.set(service, (gone.get(service) || new Set()).add(name));
  const offered = new Map();  // by member. The event of a death doesn't list the member's instances.
  for (const {type, change, instance, member, at} of known.events) {
    if (!member || at > view.at || at < view.at - GONE_S) continue;
    if (change === 'ended') note(instance);
    else if (type === 'dead' || type === 'left') offered.get(member.name)?.forEach(note);
    offered.set(member.name, member.services);
  }
  for (const member of view.members) {
    if (is_present(member)) member.services.filter(i => i.state === 'ended').forEach(note);
    else if (age(member) < GONE_S) instances_of(member).forEach(note);
  }
  return gone;
}

// How many ready instances get no requests from the agent's machine, by the rule of client/balancer/eligibility.hpp.
function unreached_count(ready) {
  const reaches = ready.map(({member, instance}) => member.state !== 'alive' ? 'suspect' : member.link === 'broken' ? 'broken' : instance.rests ? 'ejected' : 'good');
  const without = (all, worst) => all.every(reach => reach === worst) ? all : all.filter(reach => reach !== worst);
  const trusted = without(reaches, 'suspect');
  const linked = without(trusted, 'broken');
  return trusted.length - linked.length + Math.min(linked.filter(reach => reach === 'ejected').length, Math.floor(linked.length / 2));
}

// An instance is `missing` if it is declared, but has never been ready.
function service_counts() {
  const gone = gone_instances();
  const places = new Map([...gone.keys()].map(service => [service, []]));
  for (const member of view.members) for (const instance of instances_of(member)) add_to(places, instance.service, {member, instance});
  return [...places].map(([service, all]) => {
    const those = state => all.filter(({instance}) => (instance.is_missing ? 'missing' : instance.state) === state);
    for (const {instance} of all) if (!instance.gone && !instance.is_missing) gone.get(service)?.delete(instance.name);
    const unreached = unreached_count(those('ready'));
    return {service, ready: those('ready').length - unreached, draining: those('draining').length, unhealthy: those('unhealthy').length,
      unreached, missing: those('missing').length, gone: gone.get(service)?.size || 0};
  }).filter(is_for_people).sort(by(row => row.service));
}

// Leaves out the columns that would have only zeros. On a narrow screen, each number has its label instead.
function service_table() {
  const faulty = row => row.unhealthy + row.unreached + row.missing + row.gone;
  const [rows, rest] = worst_of(service_counts(), SERVICES_SHOWN, row => 1 - row.ready / (row.ready + row.draining + faulty(row) || 1));
  if (!rows.length) return null;
  for (const row of rows) {
    const service = view.state !== 'past' && known.services.find(s => s.service === row.service);
    row.moved = service?.gone ? moved_share(service.moved, service) : 0;
  }
  const columns = [['ready', 'Ready'], ['draining', 'Draining'], ['unhealthy', 'Unhealthy', 'suspect'], ['unreached', 'Unreached', 'suspect'],
    ['missing', 'Missing', 'suspect'], ['gone', 'Gone (1 h)', 'suspect'], ['moved', 'Keys moved']].filter(([key]) => key === 'ready' || rows.some(row => row[key]));
  const cell = (row, [key, head, tone = '']) => html('td', {class: `n ${row[key] ? tone : key === 'ready' ? 'dead' : 'zero'}`, 'data-label': head.toLowerCase()},
    key !== 'moved' ? String(row[key]) : row.moved > 0 && percent(row.moved));
  return html('div', {id: 'services'},
    html('table', {}, html('tr', {}, html('th', {}, 'Service'), columns.map(([, head]) => html('th', {class: 'n'}, head))),
      rows.map(row => html('tr', {}, html('td', {}, swatch(row.service), row.service), columns.map(column => cell(row, column))))),
    rest && html('p', {}, rest), as_of() && html('p', {}, `The services${as_of()}.`));
}
