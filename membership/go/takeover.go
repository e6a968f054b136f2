package memberd

// A program goes on with its last view while its agent is away, since that may only be restarting.
// If the agent stays away, the peers declare it dead, and do the same work. So this machine leaves a
// ring once the peers must have done that, and while the agent of another owner on that ring accepts
// connections. If none does, all agents may have the same fault, and all work goes on. All libraries
// have this rule.

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	takeoverTick    = 250 * time.Millisecond
	probeInterval   = time.Second
	probeTimeout    = time.Second
	probedOwnersMax = 4  // of a ring in one round, however large the cluster is
	membersRing     = "" // stands for the members' ring among the names of services and instances
)

// A takeoverDocument says after how long a silence of the agent its peers must have declared it dead.
type takeoverDocument struct {
	Ended      float64 `msgpack:"ended_s"`        // Its port refuses connections.
	Hung       float64 `msgpack:"hung_s"`         // Its port still accepts them.
	HungInPair float64 `msgpack:"hung_in_pair_s"` // the same with a single peer
}

// after has the times of the profile lan for a snapshot without any.
func (d takeoverDocument) after(isHung, isPair bool) time.Duration {
	seconds := cmp.Or(d.Ended, 6)
	if isHung && isPair {
		seconds = cmp.Or(d.HungInPair, 15)
	} else if isHung {
		seconds = cmp.Or(d.Hung, 8)
	}
	return time.Duration(seconds * float64(time.Second))
}

// An agentContact is what the follower has last heard. The view's mutex protects it.
type agentContact struct {
	heardAt time.Time
	local   *Member // as the agent has sent it
	grace   time.Duration
	times   takeoverDocument
}

// silence counts from the end of the grace if the agent has announced a restart, as the peers do.
func (c agentContact) silence() time.Duration {
	if c.local.Cause == "restarting" {
		return time.Since(c.heardAt) - c.grace
	}
	return time.Since(c.heardAt)
}

// A takeover gives the local member and its instances the weight 0. One goroutine runs it.
type takeover struct {
	view      *view
	lost      map[string]bool // the names of instances, and membersRing
	accepting map[string]bool // addresses, as of the latest probe
	round     int
}

func (t *takeover) run(ctx context.Context) {
	var probeAt time.Time
	for before := time.Now(); sleep(ctx, takeoverTick); before = time.Now() {
		if time.Since(before) > pauseMin && len(t.lost) == 0 {
			probeAt = time.Now().Add(pauseMin) // This process was paused, and may only have missed its agent.
		}
		t.view.mutex.Lock()
		contact, problem := t.view.contact, t.view.problem.Load()
		t.view.mutex.Unlock()
		if contact.local == nil || problem == nil || problem.Kind != "silent" || contact.silence() < contact.times.after(false, false) {
			t.lost, t.accepting = nil, nil // If any were lost, a snapshot has replaced the member's record.
		} else if time.Now().After(probeAt) {
			probeAt = time.Now().Add(probeInterval)
			t.judge(ctx, contact)
		}
	}
}

func (t *takeover) judge(ctx context.Context, contact agentContact) {
	members := slices.DeleteFunc(t.view.members.all(), func(m *Member) bool { return !m.isLive() })
	rings := otherOwners(members, contact.local)
	t.accepting = acceptingAmong(ctx, t.chooseAddresses(rings, contact.local))
	deadFor := contact.silence() - contact.times.after(t.accepting[contact.local.Address], len(members) == 2)
	lost := map[string]bool{}
	isLost := func(name, ring string, hold time.Duration) bool {
		// What is lost stays lost if a new agent opens the port, but doesn't answer yet.
		if (deadFor >= hold || t.lost[name]) && slices.ContainsFunc(rings[ring], func(one string) bool { return t.accepting[one] }) {
			lost[name] = true
		}
		return lost[name]
	}
	shown := *contact.local
	if isLost(membersRing, membersRing, 0) {
		shown.Weight = 0
	}
	shown.Instances = slices.Clone(shown.Instances)
	for i, in := range shown.Instances {
		// A service with handoffs keeps its ring, as it does in the programs that have its keys.
		handsOff := func(one *Instance) bool { return one.Service == in.Service && one.handsOff }
		if keyless := *in; !slices.ContainsFunc(shown.Instances, handsOff) && isLost(in.Name, in.Service, in.Hold) {
			keyless.Weight = 0
			shown.Instances[i] = &keyless
		}
	}
	t.view.mutex.Lock()
	defer t.view.mutex.Unlock()
	if t.view.contact == contact && ctx.Err() == nil && !maps.Equal(lost, t.lost) {
		t.lost = lost
		t.view.local.Store(&shown)
		t.view.publish(map[string]*Member{shown.Name: &shown}, false)
	}
}

// otherOwners returns the addresses of the other owners' agents on each ring of the local member.
func otherOwners(live []*Member, local *Member) map[string][]string {
	rings := map[string][]string{membersRing: nil}
	for _, in := range local.Instances {
		rings[in.Service] = nil
	}
	for _, member := range live {
		if member.Name == local.Name {
			continue
		}
		if member.Weight > 0 {
			rings[membersRing] = append(rings[membersRing], member.Address)
		}
		for _, in := range member.Instances {
			if owners, ok := rings[in.Service]; ok && in.Weight > 0 && (len(owners) == 0 || owners[len(owners)-1] != member.Address) {
				rings[in.Service] = append(owners, member.Address)
			}
		}
	}
	return rings
}

// chooseAddresses prefers those that accepted last time. The others take turns.
func (t *takeover) chooseAddresses(rings map[string][]string, local *Member) map[string]bool {
	chosen := map[string]bool{local.Address: true}
	maps.Copy(chosen, t.accepting)
	for _, owners := range rings {
		count := 0
		for _, address := range owners {
			if chosen[address] {
				count++
			}
		}
		for i := 0; i < len(owners) && count < probedOwnersMax; i++ {
			if next := owners[(t.round*probedOwnersMax+i)%len(owners)]; !chosen[next] {
				chosen[next] = true
				count++
			}
		}
	}
	t.round++
	return chosen
}

func acceptingAmong(ctx context.Context, addresses map[string]bool) map[string]bool {
	var mutex sync.Mutex
	var attempts sync.WaitGroup
	accepting := map[string]bool{}
	dialer := net.Dialer{Timeout: probeTimeout, Control: stayUnseen}
	for address := range addresses {
		attempts.Go(func() {
			if connection, err := dialer.DialContext(ctx, "tcp", address); err == nil {
				connection.Close()
				mutex.Lock()
				defer mutex.Unlock()
				accepting[address] = true
			}
		})
	}
	attempts.Wait()
	return accepting
}
