// Draws one ring: that of the members, or that of a service. An arc is as long as its share of that ring's keys.
'use strict';
const TICK_MEMBERS = 25;      // from this many members on, each tick of the ring stands for one member
const QUIET_S = 600;          // a dead member's gap in the ring closes after this time without another death
const RADIUS_MAX = 272;
const TAU = 2 * Math.PI;
const point = (radius, angle) => `${(radius * Math.cos(angle)).toFixed(1)},${(radius * Math.sin(angle)).toFixed(1)}`;
const arc = (radius, from, to) => `M${point(radius, from)}A${radius},${radius} 0 ${to - from > Math.PI ? 1 : 0} 1 ${point(radius, to)}`;
const sector = (inner, outer, from, to) => `${arc(outer, from, to)}L${point(inner, to)}` +
  `A${inner},${inner} 0 ${to - from > Math.PI ? 1 : 0} 0 ${point(inner, from)}Z`;

let drawn_ring = {items: []};
let hover = null;          // name of the member under the pointer

// Dead members keep their gap until they are back, or for ten quiet minutes.
function members_on_ring() {
  const members = view.members.filter(m => m.state !== 'left' && (!view.ring || instances_on_ring(m).length));
  return members.some(m => m.state === 'dead' && age(m) < QUIET_S) ? members : members.filter(m => m.state !== 'dead');
}

// A member's arcs: one on the members' ring, and one for each of its instances on a service's ring.
function pieces_of(member, condition) {
  return view.ring ? instances_on_ring(member).map(({name, share, state}) => ({name, share, state}))
    : [{name: member.name, share: share_of(member), state: condition === 'maintenance' ? 'draining' : member.health}];
}

// The keys that the dead on the ring have lost. Also gives each piece the share that it had `before`, which is the length
// of its arc, so that a death changes no other arc. In the past, all arcs have one length.
function moves_between(pieces) {
  const {moved = []} = view.state === 'past' ? {} : view.ring ? known.services.find(s => s.service === view.ring) || {} : known.ring;
  for (const piece of pieces.values()) piece.before = view.state === 'past' ? 1 / pieces.size : piece.share || 0;
  const moves = moved.map(({from, to, share}) => ({source: pieces.get(from), target: pieces.get(to), share})).filter(move => move.source);
  for (const {source, target, share} of moves) {
    source.before += share;
    if (target) target.before -= share;
  }
  return moves.filter(move => move.target);
}

// Gives each member its angles. The first zone is at the top.
function layout(members) {
  const is_large = members.length >= TICK_MEMBERS;
  const items = members.map(member => {
    const condition = condition_of(member, view.ring ? instances_on_ring(member) : instances_of(member));
    return {member, condition, pieces: pieces_of(member, condition)};
  }).sort(by(i => i.member.zone, i => i.member.name));
  const pieces = new Map(items.flatMap(item => item.pieces.map(piece => [piece.name, Object.assign(piece, {item})])));
  const moves = moves_between(pieces);
  const length_of = piece => is_large ? 1 / piece.item.pieces.length : Math.max(.25, piece.before * pieces.size);
  const zones = [...new Set(items.map(item => item.member.zone))];
  const zone_gap = zones.length > 1 ? Math.min(.075, 1 / zones.length) : 0;
  const gap = is_large || items.length < 2 ? 0 : .022;
  const unit = (TAU - zone_gap * zones.length - gap * items.length) / sum([...pieces.values()].map(length_of));
  const first = items.filter(item => item.member.zone === zones[0]);
  let angle = -Math.PI / 2 - (sum(first.flatMap(item => item.pieces).map(length_of)) * unit + gap * (first.length - 1)) / 2;
  items.forEach((item, i) => {
    if (i > 0 && items[i - 1].member.zone !== item.member.zone) angle += zone_gap;
    item.from = angle;
    for (const piece of item.pieces) {
      piece.from = angle;
      angle += length_of(piece) * unit;
      piece.to = angle;
    }
    item.to = angle;
    item.middle = (item.from + item.to) / 2;
    angle += gap;
  });
  return {items, pieces, moves, zones, is_large};
}

// The point towards which a line inside the ring bends: the centre for opposite ends, the rim for neighbours.
function bend(radius, from, to) {
  const half = Math.atan2(Math.sin(to - from), Math.cos(to - from)) / 2;
  return point(radius * (1 - Math.sin(Math.abs(half))), from + half);
}

// A band from part of one arc to part of another, along the inside of the ring.
const band = (radius, a, b, fill) => svg('path', {fill, 'fill-opacity': 'var(--band)', d:
  `${arc(radius, a.from, a.to)}Q${bend(radius, a.to, b.from)} ${point(radius, b.from)}` +
  `A${radius},${radius} 0 0 1 ${point(radius, b.to)}Q${bend(radius, b.to, a.from)} ${point(radius, a.from)}Z`});

const thread = (radius, a, b, attributes) => svg('path', {fill: 'none', ...attributes,
  d: `M${point(radius, a)}Q${bend(radius, a, b)} ${point(radius, b)}`});

// Lets something appear slowly right after a death. The page is drawn anew all the time, so the delay says how far it is.
function fresh(member, drawn) {
  return view.state !== 'live' || age(member) > 2 ? drawn : svg('g', {class: 'fresh', style: `animation-delay:-${Math.max(0, age(member) - .3).toFixed(2)}s`}, drawn);
}

// Keys that moved from dead members. The bands leave in an order in which they don't cross.
function draw_bands({pieces, moves}, radius) {
  const turn = (from, to) => ((to.from - from.from) % TAU + TAU) % TAU;
  const bands = [];
  for (const source of pieces.values()) {
    let angle = source.from;
    for (const {target, share} of moves.filter(m => m.source === source).sort(by(m => -turn(source, m.target)))) {
      const width = (source.to - source.from) * share / source.before;
      (target.arrivals ??= []).push({source, width, share, from: angle, to: angle + width});
      angle += width;
    }
  }
  const has_numbers = radius > 150 && sum(moves.map(m => m.share)) >= .04 * new Set(moves.map(m => m.target)).size;
  for (const target of pieces.values()) {
    const arrivals = (target.arrivals || []).sort(by(one => -turn(target, one.source)));
    const scale = Math.min(1, (target.to - target.from) / sum(arrivals.map(one => one.width)));
    const middle = (target.from + target.to) / 2;
    let angle = middle - sum(arrivals.map(one => one.width)) * scale / 2;
    for (const one of arrivals) {
      bands.push(fresh(one.source.item.member, band(radius, one, {from: angle, to: angle + one.width * scale}, colour_of(view.ring))));
      angle += one.width * scale;
    }
    const won = sum(arrivals.map(one => one.share));
    if (has_numbers && won >= .01) {
      const [x, y] = point(radius * .7, middle).split(',');
      bands.push(svg('text', {x, y, dy: 8, 'text-anchor': 'middle', class: 'name', style: `font:${font_of(22, 650)}`}, `+${percent(won)}`));
    }
  }
  return bands;
}

function accusers_of(member) {
  const why = known.whys.get(member.name);
  if (!why || member.state !== 'suspect') return [];
  const from = time_of(member.since) - 3;
  const names = new Set();
  for (const piece of why.evidence || []) {
    if (time_of(piece.time) < from) continue;
    if (piece.kind === 'suspected') names.add(piece.source);
    if (piece.kind.replace('-', '') === 'suspectedby' && piece.other) names.add(piece.other);
  }
  names.delete(member.name);
  return [...names].sort();
}

function draw_threads(items, radius) {
  const width = radius > 150 && items.length < TICK_MEMBERS ? 4 : 2.2;
  const drawn = [];
  for (const item of items.filter(one => one.member.state === 'suspect')) {
    const accusers = accusers_of(item.member).map(name => items.find(other => other.member.name === name)).filter(Boolean).slice(0, 12)
      .sort(by(accuser => ((accuser.middle - item.middle) % TAU + TAU) % TAU));
    accusers.forEach((accuser, i) => {
      const end = item.middle + ((accusers.length - 1) / 2 - i) * Math.min(.08, (item.to - item.from) / accusers.length);
      drawn.push(thread(radius, accuser.middle, end, {stroke: 'var(--suspect)', 'stroke-width': width, 'stroke-linecap': 'round', 'stroke-dasharray': `${width * .6} ${width * 2.2}`}));
      const [cx, cy] = point(radius, end).split(',');
      drawn.push(svg('circle', {cx, cy, r: width * 1.7, fill: 'var(--suspect)'}));
    });
  }
  return drawn;
}

// One arc. On a service's ring, it is made of ticks: each is 1 % of the keys.
function draw_arc(piece, radius, width, colour) {
  const middle = radius - width / 2;
  const ticks = Math.max(1, Math.round(piece.before * 100));
  const step = (piece.to - piece.from) * middle / ticks;
  const whole = !view.ring || view.state === 'past' ? {} : {'stroke-dasharray': `${step * .66} ${step * .34}`, 'stroke-dashoffset': -step * .17};
  return svg('path', {d: arc(middle, piece.from, piece.to), fill: 'none', stroke: colour, 'stroke-width': width,
                      'stroke-opacity': piece.state === 'draining' ? .45 : 1, ...whole});
}

function draw_small(items, radius, width, is_minority) {
  const drawn = [];
  for (const item of items) {
    const {state, name} = item.member;
    const group = svg('g', {class: hover && hover !== name ? 'dim' : false});
    if (state === 'dead' || state === 'left') {
      const colour = is_minority ? 'var(--other)' : 'var(--dead)';
      group.append(svg('path', {d: sector(radius - width + 2, radius - 2, item.from, item.to), fill: is_minority ? 'none' : 'var(--hollow)',
                                stroke: colour, 'stroke-width': radius > 150 ? 4 : 2.5, 'stroke-linejoin': 'round'}));
      const cross = width * .22;
      const [x, y] = point(radius - width / 2, item.middle).split(',');
      if (!is_minority) group.append(svg('path', {transform: `translate(${x},${y})`, stroke: colour, 'stroke-width': radius > 150 ? 5 : 2.5, 'stroke-linecap': 'round',
                                                  d: `M${-cross},${-cross}L${cross},${cross}M${cross},${-cross}L${-cross},${cross}`}));
    } else {
      group.append(...item.pieces.map(piece => draw_arc(piece, radius, width, piece.state === 'unhealthy' ? 'var(--suspect)' : colour_of(view.ring))));
    }
    if (state === 'suspect' || item.condition === 'unhealthy') {
      group.append(svg('path', {d: arc(radius * 1.03, item.from, item.to), fill: 'none', stroke: 'var(--suspect)', 'stroke-width': radius * .026}));
    }
    drawn.push(group);
  }
  return drawn;
}

// Draws one tick for each member, from TICK_MEMBERS members on. The tick of a member in trouble sticks out of the ring, and that of a draining one is short.
function draw_large({items, moves}, radius, width, is_minority) {
  const trouble = [];
  const inner = radius - width;
  const angle = (items[0].to - items[0].from) * (items.length >= 800 ? 1.05 : .7);
  let ticks = '';
  for (const item of items) {
    const {state} = item.member;
    const line = outer => `M${point(inner, item.middle)}L${point(outer, item.middle)}`;
    if (is_troubled(item.member) || item.condition === 'unhealthy') {
      const colour = is_minority && state !== 'alive' ? 'var(--other)' : state === 'dead' ? 'var(--dead)' : 'var(--suspect)';
      trouble.push(svg('path', {d: line(radius + width * .62), stroke: colour, 'stroke-width': Math.max(3, angle * (radius - width / 2))}));
    } else {
      ticks += line(item.condition === 'alive' ? radius : inner + width * .4);
    }
  }
  return [svg('path', {d: ticks, stroke: colour_of(view.ring), 'stroke-width': angle * (radius - width / 2)}), draw_streams(moves, inner - 3), trouble];
}

// The keys that moved: one line from the dead of a zone to the owners in each zone.
function draw_streams(moves, radius) {
  const streams = new Map();
  for (const move of moves) add_to(streams, JSON.stringify([move.source.item.member.zone, move.target.item.member.zone]), move);
  const mean = pieces => Math.atan2(sum(pieces.map(p => Math.sin(p.item.middle))), sum(pieces.map(p => Math.cos(p.item.middle))));
  return [...streams.values()].map(all => thread(radius, mean(all.map(m => m.source)), mean(all.map(m => m.target)),
    {stroke: colour_of(view.ring), 'stroke-opacity': .6, 'stroke-width': Math.min(14, Math.max(1.5, sum(all.map(m => m.share)) * 250))}));
}

// The one number inside a quiet ring: the time since the last failure has ended, as far as the agent has observed that time. Of
// faults that the history lacks, the page knows only those that it has shown.
function draw_quiet(radius) {
  const since = Math.max(history_begins(), known.fault_seen_at, ...[...known.failures, ...known.gaps].map(one => one.to ?? one.from));
  const [number, unit] = duration(view.at - since).split(' ');
  const word = {s: 'second', min: 'minute', h: 'hour', d: 'day'}[unit];
  const whole = Math.floor(Number(number));
  const size = Math.max(10, Math.min(21, radius * .125));
  const text = (kind, y, font, ...content) => svg('text', {class: kind, 'text-anchor': 'middle', y, style: `font:${font}`}, content);
  return [text('big', radius * .04, font_of(radius * .46, 300), String(whole)),
    text('note', radius * .15 + size * .9, font_of(size), `${whole === 1 ? word : word + 's'} without `, svg('tspan', {x: 0, dy: size * 1.25}, 'a failure'))];
}

function draw_ring(is_minority) {
  const {width, height} = $('ring').getBoundingClientRect();
  const ring = layout(members_on_ring());
  const {items, is_large} = ring;
  const labels = is_large ? zone_labels(ring, width) : member_labels(ring, width, is_minority);
  const rim = is_large ? 1.11 : 1.05;  // The marks of trouble stick out of the ring.
  const radius = Math.min(RADIUS_MAX, radius_within(labels, width, height) / rim);
  const thickness = radius * .176;
  const inside = radius - thickness - 6;
  drawn_ring = {...ring, radius, thickness};
  const is_quiet = view.state !== 'past' && view.members.length > 1 && items.length > 0 && !view.faults.length &&
    !items.some(item => is_troubled(item.member) || item.condition === 'unhealthy');
  const whole = colour => svg('circle', {r: radius - thickness / 2, fill: 'none', stroke: colour, 'stroke-width': thickness});
  return svg('svg', {role: 'img', 'aria-labelledby': 'caption'},
    svg('g', {transform: `translate(${width / 2},${height / 2})`},
      items.length === 0 ? whole('var(--open)')
        : items.length === 1 ? whole({dead: 'var(--dead)', suspect: 'var(--suspect)', unhealthy: 'var(--suspect)'}[items[0].condition] || colour_of(view.ring))
        : is_large ? draw_large(ring, radius, thickness, is_minority)
        : [is_minority ? [] : draw_bands(ring, inside), draw_small(items, radius, thickness, is_minority)],
      view.state !== 'past' && draw_threads(items, inside),
      draw_labels(labels, radius * rim, width / 2, height / 2),
      is_quiet && draw_quiet(radius),
      svg('g', {id: 'owner-mark'})));
}

function show_ring(is_minority) {
  const services = [...new Set([...view.services, view.ring])].filter(Boolean);
  $('keys').hidden = false;
  $('rings').hidden = services.length === 0;
  patch($('rings'), ['', ...services].map(name => html('option', {value: name, 'data-key': name}, name ? `${name}’s ring` : 'Members’ ring')));
  if ($('rings').value !== view.ring) $('rings').value = view.ring;
  $('ring').replaceChildren(draw_ring(is_minority));
  const {items, is_large} = drawn_ring;
  const unit = items.length === 0 ? (view.has_data ? 'It is empty.' : 'No data.') : is_large ? 'One tick is one member.'
    : view.state === 'past' ? 'The arcs show no shares: the agent knows only the present ones.' : view.ring && items.length > 1 ? 'One tick is 1 % of its keys.' : '';
  patch($('caption'), [is_ring_unknown() ? 'No ring.' : `${ring_name().replace(/^the /, 'The ')}${as_of()}. ${unit}`.trim()]);
}

$('rings').addEventListener('change', () => { set_query('ring', $('rings').value); show(); look_up_key(); });
