package memberd

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/zeebo/xxh3"
)

const weightMilliMax = 100_000

// An entry is what a ring knows of a member or an instance. It never changes.
type entry[T any] struct {
	value                        *T
	name, address, zone, machine string
	weight, configuredWeight     int  // in thousandths
	slot                         slot // once a slotAssigner has given it one
}

func milli(weight float64) int { return int(math.Round(min(max(weight*1000, 0), weightMilliMax))) }

// memberEntry returns nil for a member that isn't on the ring.
func memberEntry(m *Member) *entry[Member] {
	if !m.isLive() {
		return nil
	}
	return &entry[Member]{m, m.Name, m.Address, m.Zone, m.Name, milli(m.Weight), milli(m.ConfiguredWeight), 0}
}

func instanceEntry(in *Instance) *entry[Instance] {
	if in == nil {
		return nil
	}
	return &entry[Instance]{in, in.Name, in.Address, in.Zone, in.Member, milli(in.Weight), milli(in.ConfiguredWeight), 0}
}

func (e *entry[T]) valueOrNil() *T {
	if e == nil {
		return nil
	}
	return e.value
}

func (e *entry[T]) nameOrEmpty() string {
	if e == nil {
		return ""
	}
	return e.name
}

func (e *entry[T]) pointCount() int {
	if e == nil || e.weight == 0 {
		return 0
	}
	return max(1, (pointsPerWeight*e.weight+500)/1000)
}

// term is the entry's part of the digest: RING.md section 5.
func (e *entry[T]) term() uint64 {
	var data []byte
	for _, text := range []string{e.name, e.address, e.zone} {
		data = append(binary.LittleEndian.AppendUint32(data, uint32(len(text))), text...)
	}
	return xxh3.HashSeed(binary.LittleEndian.AppendUint32(data, uint32(e.weight)), termSeed)
}

// pointsOf returns the sorted points of these entries: RING.md section 2.
func pointsOf[T any](entries []*entry[T], nameOf nameOfSlot) []point {
	count := 0
	for _, e := range entries {
		count += e.pointCount()
	}
	points := make([]point, 0, count)
	for _, e := range entries {
		name := append(make([]byte, 0, len(e.name)+4), e.name...)
		for i := range e.pointCount() {
			points = append(points, point{xxh3.HashSeed(binary.LittleEndian.AppendUint32(name, uint32(i)), pointSeed), e.slot})
		}
	}
	slices.SortFunc(points, func(a, b point) int { return comparePoints(a, b, nameOf, nameOf) })
	return points
}

// revise changes the points and the entries of a ring that no program has got yet. The revisions
// are of distinct names.
func (r *Ring[T]) revise(revisions []revision[entry[T]]) {
	var removed, added []*entry[T]
	for _, rev := range revisions {
		had, has := rev.before.pointCount(), rev.after.pointCount()
		if had == has && (had == 0 || rev.before.slot == rev.after.slot) {
			continue
		}
		if had > 0 {
			removed = append(removed, rev.before)
		}
		if has > 0 {
			added = append(added, rev.after)
		}
	}
	before := r.entries
	r.entries = before.with(revisions)
	r.points = r.points.with(pointsOf(removed, before.nameOf), pointsOf(added, r.entries.nameOf), r.entries.nameOf, hashBits)
}

type placement struct{ zone, machine string }

// A ringBuilder makes each version of a ring from the one before, at a cost that follows the
// change. The zero value begins with an empty ring.
type ringBuilder[T any] struct {
	latest   Ring[T]
	slots    slotAssigner[T]
	weighted map[placement]int // how many entries of each machine have points
}

// apply returns the ring with these entries, by name. A nil entry removes that name.
func (b *ringBuilder[T]) apply(changes map[string]*entry[T]) *Ring[T] {
	if b.weighted == nil {
		b.weighted = map[placement]int{}
	}
	ring := b.latest
	ring.zoneSizes = make(map[string]int, len(ring.zoneSizes))
	maps.Copy(ring.zoneSizes, b.latest.zoneSizes)
	revisions := make([]revision[entry[T]], 0, len(changes))
	for name, e := range changes {
		rev := b.slots.put(name, e)
		if rev.before != nil {
			b.count(&ring, rev.before, -1)
		}
		if rev.after != nil {
			b.count(&ring, rev.after, +1)
		}
		revisions = append(revisions, rev)
	}
	ring.revise(revisions)
	b.latest = ring
	return &ring
}

// count adds an entry to the ring's sums (sign +1), or takes it out (sign -1).
func (b *ringBuilder[T]) count(ring *Ring[T], e *entry[T], sign int) {
	ring.count += sign
	ring.termSum += uint64(sign) * e.term()
	if e.weight > 0 {
		before, after := addCount(b.weighted, placement{e.zone, e.machine}, sign)
		addCount(ring.zoneSizes, e.zone, cmp.Compare(after, 0)-cmp.Compare(before, 0))
	}
}

// addCount keeps no key whose count is 0.
func addCount[K comparable](counts map[K]int, key K, delta int) (before, after int) {
	before = counts[key]
	if counts[key] += delta; counts[key] == 0 {
		delete(counts, key)
	}
	return before, before + delta
}
