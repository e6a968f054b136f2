package memberd

import (
	"math"
	"slices"
	"sort"
)

// A Move is a range of keys that has a new owner.
type Move[T any] struct {
	// The range has the hashes after Start, up to and including End: see [KeyHash]. If Start is
	// above End, it wraps over zero. If they are equal, it is the whole circle.
	Start, End uint64
	// The owners before and after. One of them is nil if its ring has no owners.
	From, To *T
}

// Contains reports whether the key is in the range.
func (m Move[T]) Contains(key string) bool { return m.containsHash(KeyHash(key)) }

func (m Move[T]) containsHash(hash uint64) bool { return hash-m.Start-1 <= m.End-m.Start-1 }

// Share returns the part of all keys that is in the range, from 0 to 1.
func (m Move[T]) Share() float64 { return math.Ldexp(float64(m.End-m.Start-1)+1, -hashBits) }

// MovesSince returns the ranges of keys whose owner has another name than in the earlier ring, in
// ascending order. Between versions of one ring, its cost follows the size of the change.
func (r *Ring[T]) MovesSince(before *Ring[T]) []Move[T] {
	// The points of both rings cut the circle into arcs. An arc that ends at a point of both has the
	// same owner in both, so only the arcs that end at the other points can have moved.
	var moves []Move[T]
	for _, end := range slices.Compact(before.points.appendDifferent(&r.points, before.entries.nameOf, r.entries.nameOf, nil)) {
		from, to := before.ownerOf(end), r.ownerOf(end)
		if from.nameOrEmpty() == to.nameOrEmpty() {
			continue
		}
		move := Move[T]{arcStart(end, before, r), end, from.valueOrNil(), to.valueOrNil()}
		if last := len(moves) - 1; last >= 0 && moves[last].joins(move) {
			moves[last].End = end
		} else {
			moves = append(moves, move)
		}
	}
	if len(moves) < 2 || moves[0].Start < moves[0].End {
		return moves
	}
	wrapping, moves := moves[0], moves[1:] // RING.md section 6 puts it last.
	if last := &moves[len(moves)-1]; last.joins(wrapping) {
		last.End = wrapping.End
		return moves
	}
	return append(moves, wrapping)
}

// findMove searches moves in the order of MovesSince, in which only the last can wrap over zero.
func findMove[T any](moves []Move[T], hash uint64) (Move[T], bool) {
	if last := len(moves) - 1; last >= 0 {
		for _, i := range []int{sort.Search(last, func(i int) bool { return moves[i].End >= hash }), last} {
			if moves[i].containsHash(hash) {
				return moves[i], true
			}
		}
	}
	return Move[T]{}, false
}

func (m Move[T]) joins(next Move[T]) bool {
	return m.End == next.Start && m.From == next.From && m.To == next.To
}

// arcStart returns the point of either ring that precedes `end` on the circle.
func arcStart[T any](end uint64, a, b *Ring[T]) uint64 {
	inA, okA := a.points.floor(end-1, hashBits)
	inB, okB := b.points.floor(end-1, hashBits)
	if !okA && !okB {
		inA, _ = a.points.floor(math.MaxUint64, hashBits)
		inB, _ = b.points.floor(math.MaxUint64, hashBits)
	}
	return max(inA, inB)
}
