// The labels around the ring. Each text is measured, so that it stays off the ring, off the other labels, and inside the picture.
// A label is {angle, lines, member, is_needed}, and a line is {text, size, kind}; the first line is a name.
'use strict';
const NARROW_PX = 560;
const LABEL_GAP_PX = 8;
const LETTERS_MIN_PX = 11;
const ROWS_MAX = 4;
const LINE_HEIGHT = 1.25;

const font_of_line = ({size, kind}) => font_of(size, kind ? 650 : 400);
const height_of = label => sum(label.lines.map(line => line.size * LINE_HEIGHT * (line.rows || 1)));

function member_labels({items}, width, is_minority) {
  const is_dense = items.length > 12;
  const names = items.map(item => fitted_name(item.member, 32));
  const widest_em = Math.max(1, ...names.map(name => width_of(name, font_of(100, 650)) / 100));
  const largest = width < NARROW_PX ? 15 : is_dense ? 17 : items.length > 7 ? 20 : 24;
  const size = Math.max(width < NARROW_PX ? 13 : 15, Math.min(largest, Math.floor(width * .19 / widest_em)));
  return items.map(({member, condition, middle}, i) => {
    const share = share_of(member);
    const detail = is_troubled(member) ? (is_minority ? 'out of reach' : `${member.state === 'dead' ? 'dead' : 'suspected'} ${duration(age(member))}`)
      : condition !== 'alive' ? condition : !is_dense && share !== undefined && percent(share);
    const tone = condition === 'unhealthy' ? 'suspect' : is_troubled(member) && !is_minority ? member.state : '';
    return {angle: middle, member: member.name, is_needed: condition !== 'alive',
      lines: [{text: names[i], size, kind: `name ${tone}`}, detail && {text: detail, size: Math.min(16, size - 1)}].filter(Boolean)};
  });
}

function zone_labels({items, zones}, width) {
  const [name_size, size] = width < NARROW_PX ? [14, 13] : [22, 16];
  const by_zone = new Map();
  for (const item of items) add_to(by_zone, item.member.zone, item);
  return zones.map(zone => {
    const own = by_zone.get(zone);
    const counts = [['dead', 'dead', 'dead'], ['suspect', 'suspected', 'suspect'], ['unhealthy', 'unhealthy', 'suspect'], ['draining maintenance', 'draining']]
      .map(([conditions, word, kind]) => [own.filter(item => conditions.includes(item.condition)).length, word, kind])
      .filter(([number]) => number > 0).map(([number, word, kind]) => ({text: `${number} ${word}`, size, kind}));
    return {angle: (own[0].from + own.at(-1).to) / 2, is_needed: counts.length > 0,
      lines: [{text: zone || 'no zone', size: name_size, kind: 'name'}, ...counts.length ? counts : [{text: `all ${own.length} well`, size}]]};
  });
}

// The largest radius that leaves the labels their room. Long names get at most a part of the width, and then wrap.
function radius_within(labels, width, height) {
  const widest = Math.max(width * .16, ...labels.flatMap(label => label.lines).map(line => width_of(line.text, font_of_line(line))));
  return Math.min(width / 2 - Math.min(widest, width * .25), height / 2 - Math.max(44, ...labels.map(height_of))) - LABEL_GAP_PX;
}

// Gives the labels their `top`, `x`, `anchor` and `room`, and returns those that fit. A label at the ring's top or bottom is centred.
// The others form a column on each side, in which those of healthy members yield if there are too many.
function place_labels(labels, radius, half_width, half_height) {
  const limits = [-half_height, half_height];
  const placed = [];
  for (const [i, sign] of [-1, 1].entries()) {
    const [label, other] = labels.filter(one => Math.sin(one.angle) * sign > .95);
    if (!label || other || labels.length > 12 || Math.abs(Math.cos(label.angle)) > .17) continue;
    placed.push(Object.assign(label, {anchor: 'middle', x: 0, room: 2 * half_width, top: sign < 0 ? -radius - height_of(label) : radius}));
    limits[i] = sign * radius;
  }
  for (const sign of [-1, 1]) {
    let free = limits[1] - limits[0];
    const side = labels.filter(label => !placed.includes(label) && (Math.cos(label.angle) < 0 ? -1 : 1) === sign)
      .sort(by(label => -label.is_needed)).filter(label => (free -= height_of(label) + 2) >= 0).sort(by(label => Math.sin(label.angle)));
    let edge = limits[0];
    for (const label of side) {
      label.top = Math.max(edge, Math.sin(label.angle) * (radius + height_of(label) / 2) - height_of(label) / 2);
      edge = label.top + height_of(label) + 2;
    }
    edge = limits[1];
    for (const label of side.reverse()) {
      label.top = Math.min(label.top, edge - height_of(label));
      edge = label.top - 2;
      const nearest = Math.max(0, label.top, -label.top - height_of(label));  // to the ring's horizontal axis
      const x = Math.max(LABEL_GAP_PX, Math.abs(Math.cos(label.angle)) * radius * .8, Math.sqrt(Math.max(0, radius ** 2 - nearest ** 2)));
      placed.push(Object.assign(label, {anchor: sign > 0 ? 'start' : 'end', x: sign * x, room: half_width - x}));
    }
  }
  return placed;
}

// Breaks a line after spaces, dashes and dots, into at most `max` rows. Somewhat smaller letters are better than a further row.
function rows_of(line, room, max) {
  const font = font_of_line({...line, size: Math.max(LETTERS_MIN_PX, line.size * .9)});
  const rows = [''];
  for (const part of line.text.split(/(?<=[-. _])/).reverse()) {
    if (rows[0] && rows.length < max && width_of(part + rows[0], font) > room) rows.unshift(part);
    else rows[0] = part + rows[0];
  }
  return rows;
}

// A line that is too wide takes further rows if it has them, then smaller letters, and loses its beginning only as the last resort.
function draw_line(line, top, {x, anchor, room}) {
  const rows = rows_of(line, room, line.rows || 1);
  const widest = Math.max(...rows.map(row => width_of(row, font_of_line(line))));
  const font = font_of_line({...line, size: Math.max(LETTERS_MIN_PX, Math.floor(line.size * Math.min(1, room / widest)))});
  return svg('text', {class: line.kind, 'text-anchor': anchor, style: `font:${font}`},
    rows.map((row, i) => svg('tspan', {x, y: top + line.size * (LINE_HEIGHT * i + .97)}, end_that_fits(row, font, room))));
}

function draw_labels(labels, ring_radius, half_width, half_height) {
  const place = () => place_labels(labels, ring_radius + LABEL_GAP_PX, half_width, half_height);
  const first = place();
  for (const {lines, room} of first) {
    for (const line of lines) line.rows = rows_of(line, room, ROWS_MAX).length;
  }
  if (place().length < first.length) for (const line of labels.flatMap(label => label.lines)) line.rows = 1;
  return place().sort(by(label => label.angle)).map(label => svg('g', {class: hover && label.member && hover !== label.member && 'dim'},
    label.lines.map((line, i) => draw_line(line, label.top + height_of({lines: label.lines.slice(0, i)}), label))));
}
