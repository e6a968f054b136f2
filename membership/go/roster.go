package memberd

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// A loop that is this many changes behind gets only the net change of each member or instance.
const backlogMin = 1024

// A loop that is more rings behind begins again with an empty ring.
const ringBacklogMax = 64

// A revision replaces the record of a name. Before is nil for a new record, after for a removed one.
type revision[T any] struct {
	name          string
	before, after *T
}

// A roster has the present records of the cluster's members, or of a service's instances. It keeps
// their ring, and passes their changes on to the program's loops.
type roster[T any] struct {
	entryOf func(*T) *entry[T]
	closed  <-chan struct{}
	ring    atomic.Pointer[Ring[T]] // nil until the program asks for it

	mutex   sync.Mutex
	records map[string]*T
	builder ringBuilder[T]
	loops   map[*loop[T]]bool
}

// A loop is a range statement of the program. The roster's mutex protects its fields.
type loop[T any] struct {
	wake        chan struct{}
	wantsRing   bool
	mustRestart bool       // its next ring is the present one, and follows an empty one
	rings       []*Ring[T] // those that it has yet to see, unless it must restart
	backlog     []revision[T]
	backlogMax  int
}

func newRoster[T any](entryOf func(*T) *entry[T], closed <-chan struct{}) *roster[T] {
	return &roster[T]{entryOf: entryOf, closed: closed, records: map[string]*T{}, loops: map[*loop[T]]bool{}}
}

// apply takes revisions of distinct names as one change. mayHaveMissed says that other members may
// have owned this machine's keys, though no ring here has shown it.
func (r *roster[T]) apply(revisions []revision[T], mayHaveMissed bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, rev := range revisions {
		if rev.after == nil {
			delete(r.records, rev.name)
		} else {
			r.records[rev.name] = rev.after
		}
	}
	before := r.ring.Load()
	if before != nil {
		r.updateRing(revisions)
	}
	for l := range r.loops {
		l.mustRestart = l.mustRestart || mayHaveMissed
		if !l.wantsRing {
			l.enqueue(revisions)
		} else if after := r.ring.Load(); after.Digest() != before.Digest() {
			l.enqueueRing(after)
		}
		nudge(l.wake)
	}
}

// nudge wakes the reader of a channel with a buffer of one, and never waits.
func nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

func (r *roster[T]) updateRing(revisions []revision[T]) {
	changes := make(map[string]*entry[T], len(revisions))
	for _, rev := range revisions {
		changes[rev.name] = r.entryOf(rev.after)
	}
	r.ring.Store(r.builder.apply(changes))
}

// present returns the revisions that lead from nothing to the present records, sorted by name.
func (r *roster[T]) present() []revision[T] {
	revisions := make([]revision[T], 0, len(r.records))
	for _, name := range slices.Sorted(maps.Keys(r.records)) {
		revisions = append(revisions, revision[T]{name, nil, r.records[name]})
	}
	return revisions
}

func (r *roster[T]) all() []*T {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	all := make([]*T, 0, len(r.records))
	for _, rev := range r.present() {
		all = append(all, rev.after)
	}
	return all
}

func (r *roster[T]) isEmpty() bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return len(r.records) == 0
}

func (r *roster[T]) find(name string) *T {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.records[name]
}

func (r *roster[T]) presentRing() *Ring[T] {
	if ring := r.ring.Load(); ring != nil {
		return ring
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.ring.Load() == nil {
		r.updateRing(r.present())
	}
	return r.ring.Load()
}

// enqueue bounds the memory that a slow loop takes, by merging the revisions of each name.
func (l *loop[T]) enqueue(revisions []revision[T]) {
	l.backlog = append(l.backlog, revisions...)
	if len(l.backlog) <= max(l.backlogMax, backlogMin) {
		return
	}
	l.backlog = netRevisions(l.backlog)
	l.backlogMax = 2 * len(l.backlog)
}

// netRevisions returns at most one revision for each name, with the same effect as all of them.
func netRevisions[T any](revisions []revision[T]) (merged []revision[T]) {
	places := map[string]int{}
	for _, rev := range revisions {
		if place, ok := places[rev.name]; ok {
			merged[place].after = rev.after
		} else {
			places[rev.name], merged = len(merged), append(merged, rev)
		}
	}
	return slices.DeleteFunc(merged, func(rev revision[T]) bool { return rev.before == nil && rev.after == nil })
}

// enqueueRing skips no ring silently, because keys may leave with one ring and return with the next.
func (l *loop[T]) enqueueRing(ring *Ring[T]) {
	if l.rings = append(l.rings, ring); len(l.rings) > ringBacklogMax {
		l.rings, l.mustRestart = nil, true
	}
}

// run calls step at once and after each change, until step returns false or the loop must end.
func (r *roster[T]) run(ctx context.Context, l *loop[T], step func() bool) {
	l.wake = make(chan struct{}, 1)
	r.mutex.Lock()
	r.loops[l] = true
	if !l.wantsRing {
		l.enqueue(r.present())
	}
	r.mutex.Unlock()
	defer func() {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		delete(r.loops, l)
	}()
	for r.mayGoOn(ctx) && step() {
		select {
		case <-l.wake:
		case <-ctx.Done():
		case <-r.closed:
		}
	}
}

func (r *roster[T]) mayGoOn(ctx context.Context) bool {
	select {
	case <-r.closed:
		return false
	default:
		return ctx.Err() == nil
	}
}

// revisions yields the present records, and then each change.
func (r *roster[T]) revisions(ctx context.Context) iter.Seq[revision[T]] {
	return changesOf(ctx, r, slices.Values[[]revision[T]])
}

// changesOf is like revisions, but yields what convert makes of each backlog.
func changesOf[T, Item any](ctx context.Context, r *roster[T], convert func([]revision[T]) iter.Seq[Item]) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		l := &loop[T]{}
		r.run(ctx, l, func() bool {
			r.mutex.Lock()
			backlog := l.backlog
			l.backlog = nil
			r.mutex.Unlock()
			for change := range convert(backlog) {
				if !r.mayGoOn(ctx) || !yield(change) {
					return false
				}
			}
			return true
		})
	}
}

// rings yields the ring before and after each change of its digest.
func (r *roster[T]) rings(ctx context.Context) iter.Seq2[*Ring[T], *Ring[T]] {
	return func(yield func(before, after *Ring[T]) bool) {
		r.presentRing()
		l := &loop[T]{wantsRing: true, mustRestart: true}
		var known *Ring[T]
		r.run(ctx, l, func() bool {
			r.mutex.Lock()
			rings := l.rings
			if l.mustRestart {
				known, rings = new(Ring[T]), []*Ring[T]{r.ring.Load()}
			}
			l.rings, l.mustRestart = nil, false
			r.mutex.Unlock()
			for _, after := range rings {
				if !r.mayGoOn(ctx) || !yield(known, after) {
					return false
				}
				known = after
			}
			return true
		})
	}
}
