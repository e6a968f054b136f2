package memberd

import "slices"

const slotsPerPage = 64

// A slot is the number by which a ring's points refer to an entry. A name keeps its slot while it
// is on the ring. Afterwards, another name may get it.
type slot uint32

// A slotTable has the entry of each slot. It is immutable: a change copies the list of pages and
// the pages that it touches, and shares the others. The zero value is empty.
type slotTable[T any] []*[slotsPerPage]*entry[T]

func (t slotTable[T]) at(s slot) *entry[T] { return t[s/slotsPerPage][s%slotsPerPage] }

func (t slotTable[T]) nameOf(s slot) string { return t.at(s).name }

// all returns the entries in the order of their slots.
func (t slotTable[T]) all() (entries []*entry[T]) {
	for _, page := range t {
		entries = append(entries, page[:]...)
	}
	return slices.DeleteFunc(entries, func(e *entry[T]) bool { return e == nil })
}

// with returns the table after revisions of distinct names.
func (t slotTable[T]) with(revisions []revision[entry[T]]) slotTable[T] {
	after := slices.Clone(t)
	put := func(s slot, e *entry[T]) {
		number := int(s / slotsPerPage)
		for len(after) <= number {
			after = append(after, new([slotsPerPage]*entry[T]))
		}
		if number < len(t) && after[number] == t[number] {
			after[number] = new(*t[number])
		}
		after[number][s%slotsPerPage] = e
	}
	for _, rev := range revisions { // first, because another name may have got the slot
		if rev.before != nil {
			put(rev.before.slot, nil)
		}
	}
	for _, rev := range revisions {
		if rev.after != nil {
			put(rev.after.slot, rev.after)
		}
	}
	return after
}

// A slotAssigner has the latest entry of each name, and gives it its slot. The zero value is empty.
type slotAssigner[T any] struct {
	entries map[string]*entry[T]
	free    []slot
}

// put returns the revision from the name's entry to a copy of e that has its slot. A nil entry
// removes the name.
func (a *slotAssigner[T]) put(name string, e *entry[T]) revision[entry[T]] {
	before := a.entries[name]
	if e == nil {
		if before != nil {
			a.free = append(a.free, before.slot)
			delete(a.entries, name)
		}
		return revision[entry[T]]{name, before, nil}
	}
	after := *e
	switch last := len(a.free) - 1; {
	case before != nil:
		after.slot = before.slot
	case last >= 0:
		after.slot, a.free = a.free[last], a.free[:last]
	default:
		after.slot = slot(len(a.entries))
	}
	if a.entries == nil {
		a.entries = map[string]*entry[T]{}
	}
	a.entries[name] = &after
	return revision[entry[T]]{name, before, &after}
}
