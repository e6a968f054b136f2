package memberd

import (
	"cmp"
	"container/heap"
	"slices"
	"sort"
)

// Assign shares a known list, such as the partitions of a queue, and returns each item's owner.
// Hashing spreads many keys evenly, but not a few; here each member or instance gets its share by
// weight, rounded up or down. The same items, in any order, give the same answer in every process
// that has the same ring, but not always that of [Ring.Owner]. The result is empty if nothing on
// the ring has a weight.
//
// Assign builds a ring of its own, so call it after a change, not for each request.
func (r *Ring[T]) Assign(items []string) map[string]*T {
	// The steps are those of RING.md, "Assign a list of items".
	var entries []*entry[T]
	var weightSum int64
	for _, e := range r.entries.all() {
		if configured := *e; configured.weight > 0 {
			configured.weight = configured.configuredWeight
			entries, weightSum = append(entries, &configured), weightSum+int64(configured.weight)
		}
	}
	points, assigned := pointsOf(entries, r.entries.nameOf), map[string]*T{}
	if len(points) == 0 {
		return assigned
	}
	var pairs pairHeap
	for _, item := range slices.Compact(slices.Sorted(slices.Values(items))) {
		hash := KeyHash(item)
		nearest := sort.Search(len(points), func(i int) bool { return points[i].hash >= hash }) % len(points)
		pairs = append(pairs, pair{item, points[nearest].hash - hash, nearest})
	}
	heap.Init(&pairs)
	itemCount, counts := int64(len(pairs)), map[*entry[T]]int64{}
	spare := itemCount
	for _, e := range entries {
		spare -= itemCount * int64(e.weight) / weightSum
	}
	for len(pairs) > 0 {
		nearest := &pairs[0]
		tried := points[nearest.point]
		owner := r.entries.at(tried.slot)
		share := itemCount * int64(owner.configuredWeight) // times weightSum
		if count := counts[owner]; count >= share/weightSum {
			if spare == 0 || count*weightSum >= share {
				nearest.point = (nearest.point + 1) % len(points)
				nearest.distance += points[nearest.point].hash - tried.hash
				heap.Fix(&pairs, 0)
				continue
			}
			spare--
		}
		counts[owner]++
		assigned[nearest.item] = owner.value
		heap.Pop(&pairs)
	}
	return assigned
}

// A pair is an item with the nearest point that it hasn't tried.
type pair struct {
	item     string
	distance uint64
	point    int
}

type pairHeap []pair

func (h pairHeap) Len() int      { return len(h) }
func (h pairHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *pairHeap) Push(x any)   { *h = append(*h, x.(pair)) }

func (h pairHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].distance, h[j].distance), cmp.Compare(h[i].item, h[j].item)) < 0
}

func (h *pairHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
