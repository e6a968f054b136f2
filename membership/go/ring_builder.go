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
	weight, configuredWeight     int // in thousandths
}

func milli(weight float64) int { return int(math.Round(min(max(weight*1000, 0), weightMilliMax))) }

// memberEntry returns nil for a member that isn't on the ring.
func memberEntry(m *Member) *entry[Member] {
	if !m.isLive() {
		return nil
	}
	return &entry[Member]{m, m.Name, m.Address, m.Zone, m.Name, milli(m.Weight), milli(m.ConfiguredWeight)}
}

func instanceEntry(in *Instance) *entry[Instance] {
	if in == nil {
		return nil
	}
	return &entry[Instance]{in, in.Name, in.Address, in.Zone, in.Member, milli(in.Weight), milli(in.ConfiguredWeight)}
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
func pointsOf[T any](entries []*entry[T]) []point[T] {
	count := 0
	for _, e := range entries {
		count += e.pointCount()
	}
	points := make([]point[T], 0, count)
	for _, e := range entries {
		name := append(make([]byte, 0, len(e.name)+4), e.name...)
		for i := range e.pointCount() {
			points = append(points, point[T]{xxh3.HashSeed(binary.LittleEndian.AppendUint32(name, uint32(i)), pointSeed), e})
		}
	}
	slices.SortFunc(points, comparePoints)
	return points
}

// namePointsOf returns one point for each entry, so that a pointTree can serve as a set of entries.
func namePointsOf[T any](entries []*entry[T]) []point[T] {
	points := make([]point[T], len(entries))
	for i, e := range entries {
		points[i] = point[T]{KeyHash(e.name), e}
	}
	slices.SortFunc(points, comparePoints)
	return points
}

type placement struct{ zone, machine string }

// A ringBuilder makes each version of a ring from the one before, at a cost that follows the
// change. The zero value begins with an empty ring.
type ringBuilder[T any] struct {
	latest   Ring[T]
	entries  map[string]*entry[T]
	weighted map[placement]int // how many entries of each machine have points
}

// apply returns the ring with these entries, by name. A nil entry removes that name.
func (b *ringBuilder[T]) apply(changes map[string]*entry[T]) *Ring[T] {
	if b.entries == nil {
		b.entries, b.weighted = map[string]*entry[T]{}, map[placement]int{}
	}
	ring := b.latest
	ring.zoneSizes = make(map[string]int, len(ring.zoneSizes))
	maps.Copy(ring.zoneSizes, b.latest.zoneSizes)
	var removed, added []*entry[T]
	for name, e := range changes {
		if old := b.entries[name]; old != nil {
			removed = append(removed, old)
			delete(b.entries, name)
			b.count(&ring, old, -1)
		}
		if e != nil {
			added = append(added, e)
			b.entries[name] = e
			b.count(&ring, e, +1)
		}
	}
	ring.points = ring.points.with(pointsOf(removed), pointsOf(added), hashBits)
	ring.entries = ring.entries.with(namePointsOf(removed), namePointsOf(added), hashBits)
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
