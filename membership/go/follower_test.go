// Connect, the view, loops over changes, reconnections and Pick, against a fake agent.

package memberd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

var ash, birch, cedar = memberNamed("ash", "alive", "kv"), memberNamed("birch", "alive", "kv"), memberNamed("cedar", "alive", "kv")

func TestALoopGetsThePresentMembersAndThenEachChange(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash, birch, memberNamed("old", "dead"))
	cluster := agent.connect(t)
	changes := collect(cluster.MemberChanges(context.Background()))
	expectChanges(t, changes, "ash joined", "birch joined", "old died")

	agent.change("suspect", with(birch, "state", "suspect"), false)
	agent.change("dead", memberNamed("birch", "dead"), false)
	agent.change("alive", birch, false)
	agent.change("updated", with(birch, "tags", document{"role": "db"}), false)
	agent.change("link", with(birch, "link", "broken"), false)
	agent.change("service", memberNamed("birch", "alive"), false)
	agent.change("left", memberNamed("birch", "left"), false)
	agent.change("forgotten", memberNamed("birch", "left"), false)

	expectChanges(t, changes, "birch updated", "birch died", "birch joined", "birch updated", "birch updated",
		"birch updated", "birch left", "birch forgotten")
	expectEqual(t, "the members", names(cluster.Members()...), []string{"ash", "old"})
	expectEqual(t, "the ring", names(cluster.Ring().All()...), []string{"ash"})
	expectEqual(t, "the local member", cluster.LocalMember().Name, "ash")
}

func TestAnEndedInstanceStaysOnTheRingDuringItsHold(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash, birch)
	service := agent.connect(t).Service("kv")
	changes, digest := collect(service.InstanceChanges(context.Background())), service.Ring().Digest()
	expect := func(want string) {
		change := receive(t, changes)
		expectEqual(t, "a change", fmt.Sprint(change.Instance, " ", change.Kind), want)
	}
	expect("ash/kv/1 started")
	expect("birch/kv/1 started")

	ended := with(birch["services"].([]document)[0], "state", "ended")
	agent.change("dead", with(memberNamed("birch", "dead"), "services", []document{ended}), false)
	expect("birch/kv/1 ended")
	expectEqual(t, "the running instances", names(service.Instances()...), []string{"ash/kv/1"})
	expectEqual(t, "the ring", service.Ring().Digest(), digest)

	agent.change("service", memberNamed("birch", "dead"), false)
	agent.change("link", with(ash, "link", "broken"), false)
	expect("ash/kv/1 updated")
	expectEqual(t, "the ring after the hold", names(service.Ring().All()...), []string{"ash/kv/1"})
}

func TestALostEventIsRepairedWithoutAnEventThatFollows(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash, birch, cedar)
	changes := collect(agent.connect(t).MemberChanges(context.Background()))
	expectChanges(t, changes, "ash joined", "birch joined", "cedar joined")

	agent.change("dead", memberNamed("birch", "dead"), true)
	expectChanges(t, changes, "birch died")

	agent.locked(func() { agent.isMute = true })
	defer agent.locked(func() { agent.isMute = false })
	agent.change("forgotten", memberNamed("birch", "dead"), true)
	agent.change("left", memberNamed("cedar", "left"), false)
	expectChanges(t, changes, "birch forgotten", "cedar left")
}

func TestEventsDuringAPagedSnapshotAreAppliedAfterIt(t *testing.T) {
	t.Parallel()
	members := []document{ash}
	for i := range 1500 {
		members = append(members, memberNamed(fmt.Sprint("m", i), "alive", "kv"))
	}
	agent := startFakeAgent(t, members...)
	agent.locked(func() {
		agent.betweenPage = func() {
			agent.awaitSubscriber(t)
			for i := range 1000 {
				agent.change("dead", memberNamed(fmt.Sprint("m", i), "dead"), false)
			}
		}
	})
	cluster := agent.connect(t)

	expectEqual(t, "the number of members", len(cluster.Members()), 1501)
	eventually(t, "the deaths are applied", func() bool { return cluster.Service("kv").Ring().Len() == 501 })
	agent.locked(func() { expectEqual(t, "the number of snapshots", agent.snapshots, 1) })
}

func TestWhatALaterAgentAddsIsIgnored(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	changes := collect(agent.connect(t).MemberChanges(context.Background()))
	expectChanges(t, changes, "ash joined")

	agent.locked(func() { agent.broadcast([]any{1, "news", "of another shape"}) })
	agent.publish(document{"type": "later", "member": 7, "kind": []int{1}})
	agent.change("alive", with(birch, "later", document{"a": []int{1}}), false)

	expectChanges(t, changes, "birch joined")
	agent.locked(func() { expectEqual(t, "the number of subscriptions", len(agent.subscribers), 1) })
}

func TestAMalformedMessageOnlyCostsAConnection(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	cluster := agent.connect(t)
	for i, garbage := range []string{"\x00\x01\xc1", "\x02\x7f\xff\xff\xff\xff\xff\xff\xff", "\x00\x02\x91\x02"} {
		agent.awaitSubscriber(t)
		agent.locked(func() {
			agent.subscribers[0].Write([]byte(garbage))
			agent.subscribers = nil
		})
		agent.awaitSubscriber(t)
		name := fmt.Sprint("m", i)
		agent.change("alive", memberNamed(name, "alive"), false)
		eventually(t, "the view follows", func() bool { return cluster.Member(name) != nil })
	}
}

func TestProblemsOfTheAgentAndItsSilenceAreReported(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	cluster := agent.connect(t)
	expectEqual(t, "the problem at first", cluster.Problem(), nil)

	agent.publish(document{"type": "problem", "kind": "minority", "text": "It sees 1 of 3."})
	eventually(t, "there is a problem", func() bool { return problemKind(cluster) == "minority" })
	expectEqual(t, "its text", cluster.Problem().Error(), "It sees 1 of 3.")
	agent.publish(document{"type": "problem", "kind": "", "text": ""})
	eventually(t, "it is over", func() bool { return cluster.Problem() == nil })

	agent.locked(func() { agent.isMute = true })
	eventually(t, "the silence is noticed", func() bool { return errors.Is(cluster.Problem(), ErrNoAgent) })
	expectEqual(t, "the last view", cluster.Ring().Owner("a").Name, "ash")
	agent.locked(func() { agent.isMute = false })
	eventually(t, "it is over", func() bool { return cluster.Problem() == nil })

	cluster.Close()
	expectEqual(t, "the problem after Close", errors.Is(cluster.Problem(), ErrClosed), true)
}

func TestMembersStayUntilARestartedAgentHasHeardOfThem(t *testing.T) {
	v := newView(nil, quiet)
	snapshot := func(epoch uint64, names ...string) *snapshotDocument {
		s := &snapshotDocument{Epoch: epoch, Agent: "ash"}
		for _, name := range names {
			s.Members = append(s.Members, memberDocument{Name: name, State: "alive", Weight: 0.05})
		}
		return s
	}
	at := func(seconds time.Duration) time.Time { return longAgo.Add(seconds * time.Second) }
	ctx := t.Context()
	v.replace(at(0), snapshot(1, "ash", "birch", "cedar"))
	changes := collect((&Cluster{view: v}).MemberChanges(ctx))
	expectChanges(t, changes, "ash joined", "birch joined", "cedar joined")

	v.replace(at(0), snapshot(2, "ash"))
	v.dropMissing(at(9))
	v.replace(at(9), snapshot(2, "ash", "birch"))
	v.dropMissing(at(10))
	expectEqual(t, "the ring during the wait", v.members.presentRing().Len(), 3)
	v.dropMissing(at(11))
	expectChanges(t, changes, "cedar left", "cedar forgotten")

	v.replace(at(20), snapshot(3, "ash"))
	v.dropMissing(at(30))
	expectChanges(t, changes, "birch died", "birch forgotten")
}

func TestASlowLoopGetsTheNetChangesAndTakesBoundedMemory(t *testing.T) {
	r, seen := newRoster(memberEntry, nil), map[string]*Member{}
	r.apply([]revision[Member]{{"first", nil, &Member{}}}, false)
	count := 0
	for rev := range r.revisions(context.Background()) {
		if count++; count == 1 {
			for i := range 20_000 {
				name, after := fmt.Sprint("m", i%7), &Member{Restarts: i}
				if i%5 == 0 && r.find(name) != nil {
					after = nil
				}
				r.apply([]revision[Member]{{name, r.find(name), after}}, false)
			}
			r.apply([]revision[Member]{{"last", nil, &Member{}}}, false)
		}
		expectEqual(t, "the record before", rev.before, seen[rev.name])
		if seen[rev.name] = rev.after; rev.name == "last" {
			break
		}
	}
	maps.DeleteFunc(seen, func(_ string, m *Member) bool { return m == nil })
	expectEqual(t, "the sum of the changes", seen, r.records)
	expectEqual(t, "the backlog is bounded", count <= backlogMin+1, true)
	expectEqual(t, "the loops that are left", len(r.loops), 0)
}

func TestAReleasedServiceGoesOnWorking(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	cluster := agent.connect(t)
	kv, web, db := cluster.Service("kv"), cluster.Service("web"), cluster.Service("db")
	for i := range 3 * emptyServicesMax {
		cluster.Service(fmt.Sprint("preview-", i))
	}
	expectEqual(t, "a service with instances stays", cluster.Service("kv") == kv, true)
	eventually(t, "one without instances or a reference is released", func() bool {
		runtime.GC()
		cluster.view.mutex.Lock()
		defer cluster.view.mutex.Unlock()
		return web.isDropped.Load() && cluster.view.dropped["preview-0"].Value() == nil
	})
	expectEqual(t, "one with a reference keeps its identity", cluster.Service("db") == db, true)

	agent.change("alive", memberNamed("birch", "alive", "web", "db"), false)
	eventually(t, "both have the instance", func() bool { return web.Ring().Len() == 1 && len(db.Instances()) == 1 })
}

func TestTheContextEndsTheWaitForAStartingAgent(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	agent.locked(func() { agent.initialSync = "pending" })
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_, err := Config{RuntimeDir: agent.dir, Timeout: 3 * time.Second}.Connect(ctx)
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "starting") {
		t.Fatal(err)
	}
}

func TestLoopsEndWithTheirContextOrTheCluster(t *testing.T) {
	t.Parallel()
	cluster := startFakeAgent(t, ash).connect(t)
	ctx, cancel := context.WithCancel(context.Background())
	first, second := ringSizes(cluster.RingChanges(ctx)), ringSizes(cluster.RingChanges(context.Background()))
	receive(t, first)
	receive(t, second)

	cancel()
	expectEqual(t, "what the closed channel gives", receive(t, first), [2]int{})
	cluster.Close()
	expectEqual(t, "what the closed channel gives", receive(t, second), [2]int{})
}

func TestTheAgentLearnsWhichServicesAreUsed(t *testing.T) {
	t.Parallel()
	agent := startFakeAgent(t, ash)
	cluster := agent.connect(t)
	cluster.Service("kv")
	eventually(t, "the agent knows", func() (knows bool) {
		agent.locked(func() { knows = slices.Equal(agent.used, []string{"kv"}) })
		return knows
	})
}

func TestConnectSaysWhyItFails(t *testing.T) {
	t.Parallel()
	dir := shortTempDir(t)
	_, err := Config{RuntimeDir: dir, Timeout: 2 * time.Second}.Connect(context.Background())
	if !errors.Is(err, ErrNoAgent) || !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), dir) {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err = (Config{RuntimeDir: dir, Timeout: time.Hour}).Connect(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrNoAgent) {
		t.Fatal(err)
	}
}

func TestPickPrefersHealthyInstancesAndFollowsTheirWeights(t *testing.T) {
	service := newView(nil, quiet).service("kv")
	put := func(name string, in *Instance) {
		if in != nil {
			in.Name = name
		}
		service.apply([]revision[Instance]{{name, service.instances.find(name), in}}, false)
	}
	worstFirst := []Instance{
		{State: Unhealthy, Reason: "it is starting: no listener"},
		{State: Ready, Suspect: true},
		{State: Ready, BrokenLink: true},
		{State: Ready, Ejected: true},
	}
	put("draining", &Instance{State: Draining, ConfiguredWeight: 1})
	put("failing", &Instance{State: Unhealthy, ConfiguredWeight: 1})
	put("weightless", &Instance{State: Ready})
	if _, err := service.Pick(); !errors.Is(err, ErrNoInstance) {
		t.Fatal(err)
	}
	for i, in := range worstFirst {
		in.ConfiguredWeight = 1
		put(fmt.Sprint("rank", i), &in)
		for range 20 {
			expectEqual(t, "the pick", must(service.Pick()).Name, in.Name)
		}
	}

	weights := map[string]float64{"a": 1.1, "b": 1.9, "c": 6.5, "d": 0.5}
	for _, name := range []string{"gone", "a", "b", "c", "d"} {
		put(name, &Instance{State: Ready, ConfiguredWeight: 1.5})
	}
	put("gone", nil)
	for name, weight := range weights {
		put(name, &Instance{State: Ready, ConfiguredWeight: weight})
	}
	shares := map[string]float64{}
	for range 50_000 {
		shares[must(service.Pick()).Name] += 1.0 / 50_000
	}
	for name, share := range shares {
		if weights[name] == 0 || math.Abs(share-weights[name]/10) > 0.015 { // 7 standard deviations
			t.Fatal(shares)
		}
	}
}
