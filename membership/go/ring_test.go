// Owners, moves and the versions of a ring.

package memberd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"testing"
)

type vectorMember struct {
	Name, Address, Zone string
	RunsOn              string `json:"runs_on"`
	Weight              int    `json:"weight_milli"`
	SetWeight           *int   `json:"set_weight_milli"`
}

type vectorMove struct{ Start, End, From, To string }

type ringVectors struct {
	Version         int
	PointsPerWeight int `json:"points_per_weight"`
	Replicas        int
	Keys            []struct{ Key, Hash string }
	Rings           []struct {
		Members        []vectorMember
		Terms          []string
		Digest         string
		Vnodes         []int
		FirstPoints    [][2]string `json:"first_points"`
		PointSum       string      `json:"point_sum"`
		OwnersOfHashes [][2]string `json:"owners_of_hashes"`
		Owners         []string
		Preferences    [][]string
	}
	Changes []struct {
		Before, After int
		Moved         []vectorMove
	}
	Assignments []struct {
		Members         []vectorMember
		Items, Assigned []string
	}
}

func hex(hash uint64) string { return fmt.Sprintf("%016x", hash) }

func (m vectorMember) entry() *entry[Instance] {
	in := &Instance{Name: m.Name, Address: m.Address, Zone: m.Zone, Member: cmp.Or(m.RunsOn, m.Name)}
	in.Weight, in.ConfiguredWeight = float64(m.Weight)/1000, float64(*cmp.Or(m.SetWeight, &m.Weight))/1000
	return instanceEntry(in)
}

func vectorRing(members []vectorMember) *Ring[Instance] {
	entries := map[string]*entry[Instance]{}
	for _, member := range members {
		entries[member.Name] = member.entry()
	}
	return new(ringBuilder[Instance]).apply(entries)
}

func names[T any](values ...*T) []string {
	all := make([]string, len(values))
	for i, value := range values {
		if value != nil {
			all[i] = fmt.Sprint(value)
		}
	}
	return all
}

func namedMoves(moves []Move[Instance]) []vectorMove {
	named := []vectorMove{}
	for _, move := range moves {
		named = append(named, vectorMove{hex(move.Start), hex(move.End), names(move.From)[0], names(move.To)[0]})
	}
	return named
}

func expectEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s:\n got %v\nwant %v", what, got, want)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestTheRingPassesTheVectors(t *testing.T) {
	var vectors ringVectors
	if err := json.Unmarshal(must(os.ReadFile("../../tests/ring/data/ring_vectors.json")), &vectors); err != nil {
		t.Fatal(err)
	}
	expectEqual(t, "the constants", []int{ringVersion, pointsPerWeight}, []int{vectors.Version, vectors.PointsPerWeight})
	if len(vectors.Keys)*len(vectors.Rings)*len(vectors.Changes)*len(vectors.Assignments) == 0 {
		t.Fatal("a kind of vectors is missing")
	}
	for _, key := range vectors.Keys {
		expectEqual(t, "the hash of "+key.Key, hex(KeyHash(key.Key)), key.Hash)
	}
	var rings []*Ring[Instance]
	for _, want := range vectors.Rings {
		ring := vectorRing(want.Members)
		rings = append(rings, ring)
		expectEqual(t, "the digest", hex(ring.Digest()), want.Digest)
		for i, member := range want.Members {
			expectEqual(t, "a term", hex(member.entry().term()), want.Terms[i])
			expectEqual(t, "the number of points", member.entry().pointCount(), want.Vnodes[i])
		}
		points, sum := ring.points.appendTo(nil), uint64(0)
		for _, p := range points {
			sum += p.hash
		}
		expectEqual(t, "the sum of the points", hex(sum), want.PointSum)
		for i, first := range want.FirstPoints {
			expectEqual(t, "a first point", [2]string{hex(points[i].hash), ring.entries.nameOf(points[i].slot)}, first)
		}
		for _, pair := range want.OwnersOfHashes {
			expectEqual(t, "the owner of "+pair[0], ring.ownerOf(must(strconv.ParseUint(pair[0], 16, 64))).nameOrEmpty(), pair[1])
		}
		for i, key := range vectors.Keys {
			expectEqual(t, "the owner of "+key.Key, names(ring.Owner(key.Key))[0], want.Owners[i])
			expectEqual(t, "the replicas of "+key.Key, names(ring.Owners(key.Key, vectors.Replicas)...), want.Preferences[i])
		}
	}
	for _, change := range vectors.Changes {
		expectEqual(t, "the moves", namedMoves(rings[change.After].MovesSince(rings[change.Before])), change.Moved)
	}
	for _, want := range vectors.Assignments {
		assigned, owners := vectorRing(want.Members).Assign(want.Items), []string{}
		for _, item := range want.Items {
			if assigned[item] != nil {
				owners = append(owners, assigned[item].Name)
			}
		}
		expectEqual(t, "an assignment", owners, want.Assigned)
	}
}

// A plainRing follows RING.md word by word, on one sorted list of points.
type plainRing []plainPoint

type plainPoint struct {
	hash  uint64
	entry entry[Instance] // without its slot
}

func plainRingOf(entries map[string]*entry[Instance]) (ring plainRing) {
	for _, e := range entries {
		for _, p := range pointsOf([]*entry[Instance]{e}, func(slot) string { return e.name }) {
			ring = append(ring, plainPoint{p.hash, *e})
		}
	}
	slices.SortFunc(ring, func(a, b plainPoint) int {
		return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.entry.name, b.entry.name))
	})
	return ring
}

func (r plainRing) equals(ring *Ring[Instance]) bool {
	return slices.EqualFunc(r, ring.points.appendTo(nil), func(want plainPoint, got point) bool {
		e := *ring.entries.at(got.slot)
		e.slot = 0
		return want == plainPoint{got.hash, e}
	})
}

func (r plainRing) find(hash uint64) int {
	i, _ := slices.BinarySearchFunc(r, hash, func(p plainPoint, hash uint64) int { return cmp.Compare(p.hash, hash) })
	return i
}

func (r plainRing) owner(hash uint64) string {
	if len(r) == 0 {
		return ""
	}
	return r[r.find(hash)%len(r)].entry.name
}

func (r plainRing) owners(key string, count int) []string {
	met, isMet, ranks, inZone := []string{}, map[string]bool{}, map[string]int{}, map[string]int{}
	for i, start := 0, r.find(KeyHash(key)); i < len(r); i++ {
		if e := r[(start+i)%len(r)].entry; !isMet[e.machine] {
			met, isMet[e.machine], ranks[e.name] = append(met, e.name), true, inZone[e.zone]
			inZone[e.zone]++
		}
	}
	slices.SortStableFunc(met, func(a, b string) int { return cmp.Compare(ranks[a], ranks[b]) })
	return met[:min(count, len(met))]
}

// expectMoves checks each arc between two points of either ring.
func expectMoves(t *testing.T, moves []Move[Instance], before, after plainRing) {
	var ends []uint64
	for _, p := range slices.Concat(before, after) {
		ends = append(ends, p.hash)
	}
	slices.Sort(ends)
	var movedByArcs, movedByMoves uint64
	for i, end := range ends {
		if before.owner(end) != after.owner(end) {
			movedByArcs += end - ends[(i+len(ends)-1)%len(ends)]
		}
	}
	for i, move := range moves {
		movedByMoves += move.End - move.Start
		for _, hash := range []uint64{move.Start + 1, move.End} {
			expectEqual(t, "the owners of a move", names(move.From, move.To), []string{before.owner(hash), after.owner(hash)})
		}
		if i > 0 && (moves[i-1].End > move.Start || moves[i-1].joins(move)) {
			t.Fatalf("the moves %v and %v overlap, or should be one", moves[i-1], move)
		}
	}
	expectEqual(t, "the number of hashes that move", movedByMoves, movedByArcs)
}

func TestEachVersionOfARingEqualsOneBuiltFromNothing(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			machineCount := []int{2, 5, 12, 30}[seed]
			var builder ringBuilder[Instance]
			present, before, plainBefore := map[string]*entry[Instance]{}, new(Ring[Instance]), plainRing{}
			for step := range 40 {
				changes, zoneOf := map[string]*entry[Instance]{}, fmt.Sprint("zone", random.IntN(3))
				for range 1 + random.IntN(1+step%4*machineCount/3) {
					machine := fmt.Sprint("m", random.IntN(machineCount))
					for number := range 2 { // A machine's instances share its zone.
						name := fmt.Sprint(machine, "/kv/", number)
						weight := []float64{0, 0.001, 0.05, 0.3, 1}[random.IntN(5)]
						changes[name] = instanceEntry(&Instance{Name: name, Member: machine, Zone: zoneOf, Weight: weight})
						if random.IntN(40) < step {
							changes[name] = nil
						}
					}
				}
				ring := builder.apply(changes)
				maps.Copy(present, changes)
				maps.DeleteFunc(present, func(_ string, e *entry[Instance]) bool { return e == nil })

				fresh, plain := new(ringBuilder[Instance]).apply(present), plainRingOf(present)
				if !plain.equals(ring) || !plainBefore.equals(before) {
					t.Fatal("the new or the earlier version has other points than it should")
				}
				expectEqual(t, "the digest", ring.Digest(), fresh.Digest())
				expectEqual(t, "the entries", names(ring.All()...), slices.AppendSeq([]string{}, slices.Values(slices.Sorted(maps.Keys(present)))))
				expectEqual(t, "their number", ring.Len(), len(present))
				for i := range 12 {
					key, count := fmt.Sprint(random.Uint64()), []int{0, 1, 2, 3, 5, math.MaxInt}[i%6]
					expectEqual(t, "an owner", names(ring.Owner(key))[0], plain.owner(KeyHash(key)))
					expectEqual(t, "replicas", names(ring.Owners(key, count)...), plain.owners(key, count))
				}
				moves := ring.MovesSince(before)
				expectMoves(t, moves, plainBefore, plain)
				expectEqual(t, "the moves without shared nodes", namedMoves(fresh.MovesSince(before)), namedMoves(moves))
				before, plainBefore = ring, plain
			}
		})
	}
}

func TestANewStateOfAnInstanceKeepsItsPointsAndEarlierRings(t *testing.T) {
	var builder ringBuilder[Instance]
	in := func(state Health) map[string]*entry[Instance] {
		return map[string]*entry[Instance]{"a": instanceEntry(&Instance{Name: "a", Weight: 1, State: state})}
	}
	before, after := builder.apply(in(Ready)), builder.apply(in(Draining))

	expectEqual(t, "the states", []Health{before.Owner("key").State, after.Owner("key").State}, []Health{Ready, Draining})
	expectEqual(t, "both share their points", before.points.children == after.points.children, true)
}

func TestOfTwoInstancesAtOnePointTheSmallerNameOwnsItWhateverItsSlot(t *testing.T) {
	for _, order := range [][]string{{"btt", "mLB6"}, {"mLB6", "btt"}} { // They have two points in common.
		var builder ringBuilder[Instance]
		var ring *Ring[Instance]
		for _, name := range order {
			ring = builder.apply(map[string]*entry[Instance]{name: vectorMember{Name: name, Weight: 42_000}.entry()})
		}
		expectEqual(t, "the owner", ring.ownerOf(0xa94b6066a97fa460).name, "btt")
		ring = builder.apply(map[string]*entry[Instance]{order[0]: nil})
		expectEqual(t, "the next owner", ring.ownerOf(0xa94b6066a97fa460).name, order[1])
	}
}

func TestAMoveKnowsItsKeysAndItsShare(t *testing.T) {
	hash := KeyHash("a")
	for _, c := range []struct {
		start, end uint64
		contains   bool
		share      float64
	}{{hash, hash, true, 1}, {7, 7, true, 1}, {hash - 1<<62, hash, true, 0.25}, {hash, hash + 1<<63, false, 0.5}} {
		move := Move[Member]{Start: c.start, End: c.end}
		expectEqual(t, fmt.Sprint(move), []any{move.Contains("a"), move.Share()}, []any{c.contains, c.share})
	}
}

func TestALookupAllocatesNothing(t *testing.T) {
	ring := vectorRing([]vectorMember{{Name: "a", Weight: 1000}, {Name: "b", Weight: 1000}})
	for _, key := range []string{"", "user:4711", string(make([]byte, 5000))} {
		expectEqual(t, "allocations", testing.AllocsPerRun(100, func() { ring.Owner(key) }), 0)
	}
}

// Allocated bytes stand for the work, because they don't depend on the machine's load.
func TestAChangeCostsAboutTheSameInAClusterOfTenTimesTheSize(t *testing.T) {
	bytesPerChange := func(memberCount int) uint64 {
		v, snapshot := newView(nil, quiet), &snapshotDocument{Epoch: 1}
		for i := range memberCount {
			name := fmt.Sprint("m", i)
			snapshot.Members = append(snapshot.Members, memberDocument{Name: name, State: "alive", Weight: 0.05,
				Services: []instanceDocument{{Name: name + "/kv/1", Service: "kv", State: "ready", Weight: 0.05}}})
		}
		v.replace(longAgo, snapshot)
		service := v.service("kv")
		v.members.presentRing()
		ring := service.Ring()
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		for _, member := range snapshot.Members[:50] {
			v.update(longAgo, map[string]*Member{member.Name: {Name: member.Name, State: Dead}})
			must(service.Pick())
			if len(service.Ring().MovesSince(ring)) == 0 {
				t.Fatal("no key has moved")
			}
			ring = service.Ring()
		}
		runtime.ReadMemStats(&end)
		return (end.TotalAlloc - start.TotalAlloc) / 50
	}
	if small, large := bytesPerChange(1000), bytesPerChange(10_000); large > 2*small {
		t.Fatalf("a death allocates %d bytes among 1,000 members, and %d among 10,000", small, large)
	}
}
