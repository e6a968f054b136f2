// The card that describes the member under the pointer. It is drawn with the other parts, so it follows the view while the pointer rests.
'use strict';
const SERVICES_ON_CARD = 5;

let pointer = null;  // its last event over the ring

function member_under_pointer() {
  if (!pointer) return undefined;
  const box = $('ring').getBoundingClientRect();
  const [x, y] = [pointer.clientX - box.left - box.width / 2, pointer.clientY - box.top - box.height / 2];
  const {items, radius, thickness} = drawn_ring;
  if (Math.abs(Math.hypot(x, y) - radius) > thickness + 12) return undefined;
  return items.find(({from, to}) => ((Math.atan2(y, x) - from) % TAU + TAU) % TAU <= to - from)?.member;
}

function show_card() {
  const member = member_under_pointer();
  if (!member) return $('card').replaceChildren();
  const [instances, rest] = worst_of(is_troubled(member) ? [] : instances_of(member), SERVICES_ON_CARD, badness_of);
  $('card').replaceChildren(...[html('b', {}, member.name), html('div', {}, member.state + for_how_long(member) + as_of()),
    is_troubled(member) && member.cause && html('div', {}, member.cause),
    ...instances.map(i => html('div', {}, `${i.share === undefined ? '' : `${percent(i.share)} of `}${i.service}${i.state === 'ready' ? '' : `, ${i.state}`}`)),
    rest && html('div', {}, rest),
    ephemeral_s(member) > 0 && html('div', {}, `ephemeral: forgotten ${duration(ephemeral_s(member))} after its death`),
    html('div', {}, member.address + (member.zone ? `, ${member.zone}` : ''))].filter(Boolean));
  $('card').style.left = `${Math.min(pointer.clientX + 16, innerWidth - $('card').offsetWidth - 8)}px`;
  $('card').style.top = `${Math.min(pointer.clientY + 16, innerHeight - $('card').offsetHeight - 8)}px`;
}

function on_ring_pointer(event) {
  pointer = event.type === 'pointerleave' ? null : event;
  const before = hover;
  hover = member_under_pointer()?.name ?? null;
  if (hover !== before && !drawn_ring.is_large) show();
  else show_card();
}

for (const type of ['pointermove', 'pointerdown', 'pointerleave']) $('ring').addEventListener(type, on_ring_pointer);
