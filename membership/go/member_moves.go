package memberd

// Finds the keys that each change of a member moves. A loop may lag behind the Cluster's ring, so it
// has versions of its own. They are built when the program asks for a move, and never otherwise.

import (
	"iter"
	"slices"
	"sync"
)

// A lazyRing is the members' ring as one loop has seen it at one moment.
type lazyRing struct {
	built *Ring[Member] // has only the points and the entries; nil until a move needs it

	// Until then, these lead to it.
	parent    *lazyRing
	revisions []revision[entry[Member]]
}

// skipUnbuilt makes the latest built version the parent, and so releases those in between.
func (r *lazyRing) skipUnbuilt() {
	if r.built != nil {
		return
	}
	chain := [][]revision[entry[Member]]{r.revisions}
	for ; r.parent.built == nil; r.parent = r.parent.parent {
		chain = append(chain, r.parent.revisions)
	}
	slices.Reverse(chain)
	r.revisions = netRevisions(slices.Concat(chain...))
}

func (r *lazyRing) ring() *Ring[Member] {
	if r.built != nil {
		return r.built
	}
	r.skipUnbuilt()
	built := *r.parent.built
	built.revise(r.revisions)
	*r = lazyRing{built: &built}
	return r.built
}

// A ringStep is a run of changes in which each member gains or loses points at most once. So a mass
// failure costs one ring, and each of its keys moves once, to a survivor.
type ringStep struct {
	mutex         *sync.Mutex // that of the moveTracker
	before, after *lazyRing
	gains         map[string]int            // points by member; negative for a loss
	moves         map[string][]Move[Member] // by the member that has caused them; nil until asked for
}

// cause returns the member to whose change a move belongs: the old owner if that has lost points,
// and otherwise the new owner, which has gained some.
func (s *ringStep) cause(from, to *Member) string {
	if from != nil && s.gains[from.Name] < 0 {
		return from.Name
	}
	return to.Name
}

func (s *ringStep) movesOf(member string) []Move[Member] {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.moves == nil {
		s.moves = map[string][]Move[Member]{}
		before := s.before.ring() // first, so that the later ring shares its nodes
		for _, move := range s.after.ring().MovesSince(before) {
			cause := s.cause(move.From, move.To)
			s.moves[cause] = append(s.moves[cause], move)
		}
	}
	return s.moves[member]
}

// A moveTracker turns the revisions that one loop gets into changes that know their moves.
type moveTracker struct {
	mutex    sync.Mutex // protects all its lazyRings, because any goroutine may ask a change
	latest   *lazyRing
	slots    slotAssigner[Member] // has the entries of latest
	unmerged int                  // revisions since the tracker last released unbuilt versions
}

func newMoveTracker() *moveTracker {
	return &moveTracker{latest: &lazyRing{built: new(Ring[Member])}}
}

func (t *moveTracker) changes(revisions []revision[Member]) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for len(revisions) > 0 {
			changes := t.nextStep(revisions)
			revisions = revisions[len(changes):]
			for _, change := range changes {
				if !yield(change) {
					return
				}
			}
		}
	}
}

// nextStep returns a change for each of the first revisions that fit into one ringStep.
func (t *moveTracker) nextStep(revisions []revision[Member]) (changes []Change) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.unmerged > len(t.slots.entries)+backlogMin {
		t.latest.skipUnbuilt()
		t.unmerged = 0
	}
	step := &ringStep{mutex: &t.mutex, before: t.latest, after: &lazyRing{parent: t.latest}, gains: map[string]int{}}
	for _, rev := range revisions {
		change, before, after := Change{MemberChange: memberChange(rev.before, rev.after)}, t.slots.entries[rev.name], memberEntry(rev.after)
		if gain := after.pointCount() - before.pointCount(); gain != 0 {
			if step.gains[rev.name] != 0 {
				break
			}
			step.gains[rev.name], change.step = gain, step
		}
		step.after.revisions = append(step.after.revisions, t.slots.put(rev.name, after))
		changes = append(changes, change)
	}
	t.latest, t.unmerged = step.after, t.unmerged+len(changes)
	return changes
}
