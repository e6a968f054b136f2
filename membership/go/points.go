package memberd

import (
	"cmp"
	"slices"
	"sort"
	"strings"
)

const (
	digitBits     = 4
	hashBits      = 64
	leafPointsMax = 96
)

// A point is a virtual node: one position of an entry on the circle of hashes. It has the entry's
// slot instead of a pointer. So a new state of an instance changes no point, and the garbage
// collector needn't look at the points.
type point struct {
	hash uint64
	slot slot
}

// A nameOfSlot gives the name of a ring's entry. Of two points with one hash, the smaller name comes first.
type nameOfSlot func(slot) string

// comparePoints takes points of one ring, or of two.
func comparePoints(a, b point, nameOfA, nameOfB nameOfSlot) int {
	if a.hash != b.hash {
		return cmp.Compare(a.hash, b.hash)
	}
	return strings.Compare(nameOfA(a.slot), nameOfB(b.slot))
}

// A pointTree is an immutable sorted set of points. An inner node divides its points by the next
// digit of their hashes, which are uniform, so the tree is balanced without rotations. A change
// copies only the paths to the points that it touches, and shares all other nodes with the earlier
// version. The zero value is the empty set.
//
// The parameter `shift` of the methods is the number of hash bits that the node's ancestors haven't
// used: hashBits at the root.
type pointTree struct {
	children *[1 << digitBits]pointTree // nil in a leaf; else they have more than leafPointsMax points
	points   []point
}

func digit(hash uint64, shift int) int { return int(hash>>(shift-digitBits)) & (1<<digitBits - 1) }

// with returns the set without `removed`, which it must contain, and with `added`. Both are sorted.
// nameOf is that of the resulting ring.
func (t pointTree) with(removed, added []point, nameOf nameOfSlot, shift int) pointTree {
	if len(removed)+len(added) == 0 {
		return t
	}
	if t.children == nil && (len(t.points)-len(removed)+len(added) <= leafPointsMax || shift == 0) {
		return pointTree{points: mergePoints(t.points, removed, added, nameOf)}
	}
	var children [1 << digitBits]pointTree
	if t.children != nil {
		children = *t.children
	} else if len(t.points) > 0 {
		removed, added = nil, mergePoints(t.points, removed, added, nameOf)
	}
	count := 0
	for i := range children {
		children[i] = children[i].with(cutDigit(&removed, i, shift), cutDigit(&added, i, shift), nameOf, shift-digitBits)
		if count += len(children[i].points); children[i].children != nil {
			count += leafPointsMax + 1
		}
	}
	inner := pointTree{children: &children}
	if count <= leafPointsMax {
		return pointTree{points: inner.appendTo(nil)}
	}
	return inner
}

// cutDigit removes the leading points that have this digit, and returns them.
func cutDigit(points *[]point, wanted, shift int) []point {
	all := *points
	count := sort.Search(len(all), func(i int) bool { return digit(all[i].hash, shift) > wanted })
	*points = all[count:]
	return all[:count]
}

func mergePoints(points, removed, added []point, nameOf nameOfSlot) []point {
	merged := make([]point, 0, len(points)-len(removed)+len(added))
	for _, p := range points {
		if len(removed) > 0 && removed[0] == p {
			removed = removed[1:]
			continue
		}
		for len(added) > 0 && comparePoints(added[0], p, nameOf, nameOf) < 0 {
			merged, added = append(merged, added[0]), added[1:]
		}
		merged = append(merged, p)
	}
	return append(merged, added...)
}

func (t *pointTree) appendTo(points []point) []point {
	if t.children != nil {
		for i := range t.children {
			points = t.children[i].appendTo(points)
		}
	}
	return append(points, t.points...)
}

// from returns the first point at or above the hash with the rest of its leaf, or nothing.
func (t *pointTree) from(hash uint64, shift int) []point {
	if t.children == nil {
		points := t.points
		if len(points) == 0 {
			return nil
		}
		// Hashes are uniform, so this guess is close, and touches less memory than a binary search.
		i := int(hash << (hashBits - shift) >> 32 * uint64(len(points)) >> 32)
		for i > 0 && points[i-1].hash >= hash {
			i--
		}
		for i < len(points) && points[i].hash < hash {
			i++
		}
		return points[i:]
	}
	for i := digit(hash, shift); i < len(t.children); i, hash = i+1, 0 {
		if points := t.children[i].from(hash, shift-digitBits); len(points) > 0 {
			return points
		}
	}
	return nil
}

// following is like from, but goes on from the highest point to the lowest.
func (t *pointTree) following(hash uint64) []point {
	if points := t.from(hash, hashBits); len(points) > 0 {
		return points
	}
	return t.from(0, hashBits)
}

// floor returns the highest hash of a point that is at or below this one.
func (t *pointTree) floor(hash uint64, shift int) (found uint64, ok bool) {
	for _, p := range slices.Backward(t.points) {
		if p.hash <= hash {
			return p.hash, true
		}
	}
	if t.children != nil {
		for i := digit(hash, shift); i >= 0 && !ok; i, hash = i-1, ^uint64(0) {
			found, ok = t.children[i].floor(hash, shift-digitBits)
		}
	}
	return found, ok
}

// appendDifferent appends, in ascending order, the hashes of the points that only one of the two
// sets has for an entry of that name. It skips the nodes that the sets share.
func (t *pointTree) appendDifferent(other *pointTree, nameOf, nameOfOther nameOfSlot, hashes []uint64) []uint64 {
	if t.children != nil && other.children != nil {
		for i := 0; i < len(t.children) && t.children != other.children; i++ {
			hashes = t.children[i].appendDifferent(&other.children[i], nameOf, nameOfOther, hashes)
		}
		return hashes
	}
	if len(t.points) > 0 && len(other.points) > 0 && &t.points[0] == &other.points[0] {
		return hashes
	}
	for a, b := t.appendTo(nil), other.appendTo(nil); len(a)+len(b) > 0; {
		switch {
		case len(b) == 0 || len(a) > 0 && comparePoints(a[0], b[0], nameOf, nameOfOther) < 0:
			hashes, a = append(hashes, a[0].hash), a[1:]
		case len(a) == 0 || comparePoints(a[0], b[0], nameOf, nameOfOther) > 0:
			hashes, b = append(hashes, b[0].hash), b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	return hashes
}
