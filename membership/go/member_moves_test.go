// The moves and transitions of a Change.

package memberd

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMovesAddUpToTheRingHoweverLateTheyAreAskedFor(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2, 3, 40} {
		random := rand.New(rand.NewPCG(1, uint64(size)))
		members, tracker, owners := newRoster(memberEntry, nil), newMoveTracker(), make([]*Member, 60)
		var changes []Change
		for round := range 40 {
			var backlog []revision[Member]
			for range 1 + random.IntN(6) {
				name := fmt.Sprint("m", random.IntN(size))
				after := &Member{Name: name, State: []MemberState{Alive, Alive, Suspect, Dead}[random.IntN(4)], Weight: 0.03 * float64(random.IntN(4))}
				if members.find(name) != nil && random.IntN(8) == 0 {
					after = nil
				}
				backlog = append(backlog, revision[Member]{name, members.find(name), after})
				members.apply(backlog[len(backlog)-1:], false)
			}
			if changes = slices.AppendSeq(changes, tracker.changes(backlog)); round%4 != 3 {
				continue
			}
			changes[random.IntN(len(changes))].Moves()
			for _, change := range changes {
				applyMoves(t, change, owners)
			}
			changes = nil
			for key, owner := range owners {
				expectEqual(t, "the owner", fmt.Sprint(owner), fmt.Sprint(members.presentRing().Owner(fmt.Sprint(key))))
			}
		}
	}
}

// applyMoves updates the owners of the keys "0", "1" and so on.
func applyMoves(t *testing.T, change Change, owners []*Member) {
	moves := change.Moves()
	for number, owner := range owners {
		key := fmt.Sprint(number)
		move, ok := change.MoveOf(key)
		expectEqual(t, "Moves has the key", slices.ContainsFunc(moves, func(m Move[Member]) bool { return m.Contains(key) }), ok)
		if ok {
			from, to := fmt.Sprint(move.From), fmt.Sprint(move.To)
			expectEqual(t, "the old owner", from, fmt.Sprint(owner))
			expectEqual(t, "the member gains or loses the key", (from == change.Member.Name) != (to == change.Member.Name), true)
			owners[number] = move.To
		}
	}
}

func TestAMassFailureMovesEachKeyOnceToASurvivor(t *testing.T) {
	t.Parallel()
	var joins, deaths []revision[Member]
	for i := range 2000 {
		member := &Member{Name: fmt.Sprint("m", i), State: Alive, Weight: 0.02}
		joins = append(joins, revision[Member]{member.Name, nil, member})
		deaths = append(deaths, revision[Member]{member.Name, member, &Member{Name: member.Name, State: Dead}})
	}
	tracker, share := newMoveTracker(), 0.0
	for _, move := range slices.Collect(tracker.changes(joins))[0].Moves() {
		share += move.Share()
	}
	for change := range tracker.changes(deaths[1:]) {
		for _, move := range change.Moves() {
			expectEqual(t, "a move", names(move.From, move.To), []string{change.Member.Name, "m0"})
			share += move.Share()
		}
	}
	expectEqual(t, "the survivor's share", fmt.Sprintf("%.6f", share), "1.000000")
}

func TestALoopThatAsksForNoMoveBuildsNoRingAndTakesBoundedMemory(t *testing.T) {
	t.Parallel()
	tracker := newMoveTracker()
	var last Change
	for i := range 3 * backlogMin {
		member := &Member{Name: "ash", State: Alive, Weight: float64(i % 2), Restarts: i}
		last = tracker.nextStep([]revision[Member]{{"ash", last.Member, member}})[0]
	}
	versions, first := 0, tracker.latest
	for ; first.built == nil; first = first.parent {
		versions++
	}
	expectEqual(t, "few versions wait", versions > 0 && versions < backlogMin+10, true)
	move, _ := last.MoveOf("a")
	expectEqual(t, "the last move", []*Member{move.From, move.To}, []*Member{nil, last.Member})
}

func TestTransitionsAreTheKindsOfTheOtherLibraries(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	changes := collect(agent.connect(t).Changes(context.Background()))
	receive(t, changes)
	expect := func(event string, member document, transition string, movesKeys bool) {
		t.Helper()
		agent.change(event, member, false)
		change := receive(t, changes)
		expectEqual(t, event, []any{change.Transition(), len(change.Moves()) > 0}, []any{transition, movesKeys})
	}
	expect("alive", birch, "alive", true)
	expect("service", memberNamed("birch", "alive"), "", false)
	expect("link", with(birch, "link", "broken"), "", false)
	expect("updated", with(birch, "tags", document{"role": "db"}), "updated", false)
	expect("suspect", with(birch, "state", "suspect"), "suspect", false)
	expect("alive", birch, "alive", false)
	expect("alive", with(birch, "id", "2"), "alive", false)
	expect("updated", with(with(birch, "id", "2"), "weight", 1), "updated", true)
	expect("dead", memberNamed("birch", "dead"), "dead", true)
	expect("forgotten", memberNamed("birch", "dead"), "forgotten", false)
}
