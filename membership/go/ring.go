package memberd

// The consistent-hash ring. RING.md specifies every byte of it.

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"
)

const (
	ringVersion     = 1
	pointsPerWeight = 160
	pointSeed       = 0x6d656d6265726401
	keySeed         = 0x6d656d6265726402
	termSeed        = 0x6d656d6265726403
	digestSeed      = 0x6d656d6265726404
)

// KeyHash returns the position of a key on a ring. It is the same in all of memberd's libraries.
func KeyHash(key string) uint64 { return xxh3.HashStringSeed(key, keySeed) }

// A Ring maps keys to their owners by consistent hashing. T is [Member] for the ring of the
// cluster, and [Instance] for that of a service. A Ring never changes, so all its answers fit
// together. The zero value is an empty ring.
//
// Ownership isn't exclusive: while a change spreads, and during a network partition, two processes
// can each see themselves as the owner of a key.
type Ring[T any] struct {
	points    pointTree
	entries   slotTable[T]   // whatever their weight
	count     int            // of the entries
	zoneSizes map[string]int // for each zone, the number of machines that have points
	termSum   uint64
}

// Owner returns the owner of the key, or nil if nothing on the ring has a weight. It allocates no
// memory. An instance keeps its keys while it is draining, and after its end during its Hold.
func (r *Ring[T]) Owner(key string) *T {
	return r.ownerOf(KeyHash(key)).valueOrNil()
}

func (r *Ring[T]) ownerOf(hash uint64) *entry[T] {
	if points := r.points.following(hash); len(points) > 0 {
		return r.entries.at(points[0].slot)
	}
	return nil
}

// Owners returns the key's replica set, the owner first. No two are on one member, and they are in
// different zones as far as possible. There are fewer than count if the ring has too few members.
func (r *Ring[T]) Owners(key string, count int) []*T {
	// RING.md section 4 sorts the machines by rank: how many of their zone the walk met before them.
	// The zones' sizes tell how many machines of each rank the result has, so the walk can end early.
	var places []int // by rank: the next place in the result
	total := 0
	for rank := 0; total < count; rank++ {
		first := total
		for _, size := range r.zoneSizes {
			if size > rank {
				total++
			}
		}
		if total == first {
			break
		}
		places = append(places, first)
	}
	owners := make([]*T, min(total, max(count, 0)))
	isMet, ranks := map[string]bool{}, map[string]int{}
	for hash, missing := KeyHash(key), len(owners); missing > 0; {
		points := r.points.following(hash)
		for i := 0; i < len(points) && missing > 0; i++ {
			e := r.entries.at(points[i].slot)
			rank := ranks[e.zone]
			if rank == len(places) || isMet[e.machine] {
				continue
			}
			isMet[e.machine], ranks[e.zone] = true, rank+1
			if places[rank] < len(owners) {
				owners[places[rank]] = e.value
				places[rank]++
				missing--
			}
		}
		hash = points[len(points)-1].hash + 1
	}
	return owners
}

// Len returns the number of members or instances on the ring, including those of weight 0.
func (r *Ring[T]) Len() int { return r.count }

// All returns the members or instances on the ring, including those of weight 0, sorted by name.
func (r *Ring[T]) All() []*T {
	entries := r.entries.all()
	slices.SortFunc(entries, func(a, b *entry[T]) int { return cmp.Compare(a.name, b.name) })
	all := make([]*T, len(entries))
	for i, e := range entries {
		all[i] = e.value
	}
	return all
}

// Digest identifies the ring: processes with the same digest agree on all owners and their
// addresses. "memberctl ring" shows it as 16 hex digits.
func (r *Ring[T]) Digest() uint64 {
	data := binary.LittleEndian.AppendUint32(make([]byte, 0, 16), ringVersion)
	data = binary.LittleEndian.AppendUint32(data, pointsPerWeight)
	return xxh3.HashSeed(binary.LittleEndian.AppendUint64(data, r.termSum), digestSeed)
}
