package memberd

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

// A registration waits this long for the view to show its own change.
const ownChangeTimeout = time.Second

// A view is this process's copy of the membership. Only the follower's goroutine changes it, and
// that of the takeover while the agent is silent.
type view struct {
	log      *slog.Logger
	members  *roster[Member]
	local    atomic.Pointer[Member]
	problem  atomic.Pointer[Problem]
	services sync.Map // *Service by name

	mutex         sync.Mutex                       // keeps a new service from missing a change
	changed       chan struct{}                    // closed and replaced after each change
	dropped       map[string]weak.Pointer[Service] // see followed.go
	servicesAdded int
	contact       agentContact

	// Only the follower's goroutine uses these.
	epoch     uint64 // identifies the run of the agent
	seq       uint64 // of the last event in the view
	hasGap    bool   // Events are missing before the next update.
	missing   missingMembers
	localName string
	absences  absences
}

func newView(closed <-chan struct{}, log *slog.Logger) *view {
	return &view{log: log, members: newRoster(memberEntry, closed), changed: make(chan struct{})}
}

// replace takes a snapshot. The program sees only how that differs from the view.
func (v *view) replace(now time.Time, snapshot *snapshotDocument) {
	isNewAgent := snapshot.Epoch != v.epoch
	v.seq, v.hasGap = snapshot.Seq, !isNewAgent && snapshot.Seq > v.seq
	v.absences.grace = cmp.Or(time.Duration(snapshot.RestartGraceSeconds*float64(time.Second)), defaultRestartGrace)
	if isNewAgent {
		v.epoch, v.missing = snapshot.Epoch, missingMembers{names: map[string]bool{}, since: now}
	}
	members := map[string]*Member{}
	for _, member := range v.members.all() {
		if isNewAgent {
			v.missing.names[member.Name] = true
		} else if !v.missing.names[member.Name] {
			members[member.Name] = nil
		}
	}
	for i := range snapshot.Members {
		members[snapshot.Members[i].Name] = snapshot.Members[i].member()
	}
	v.localName = snapshot.Agent
	v.mutex.Lock()
	v.contact.heardAt, v.contact.grace, v.contact.times = now, v.absences.grace, snapshot.Takeover
	v.mutex.Unlock()
	v.update(now, members)
	v.setProblem(snapshot.Problem.problem())
}

func (v *view) noteHeard(now time.Time) {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	v.contact.heardAt = now
}

// update takes new records of members, by name, as one change. A nil record removes the member.
func (v *view) update(now time.Time, members map[string]*Member) {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		v.missing.noteListed(now, name, members[name], name == v.localName)
	}
	mayHaveMissed := v.hasGap
	v.hasGap = false
	if local := members[v.localName]; local != nil {
		v.contact.local = local
		mayHaveMissed = v.absences.noteLocal(now, v.local.Swap(local), local) || mayHaveMissed
	}
	v.publish(members, mayHaveMissed)
}

// publish passes new records on to the program. It needs the mutex.
func (v *view) publish(members map[string]*Member, mayHaveMissed bool) {
	var ofMembers []revision[Member]
	ofServices := map[string][]revision[Instance]{}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		before, after := v.members.find(name), members[name]
		if before == after || before != nil && after != nil && before.equal(after) {
			continue
		}
		ofMembers = append(ofMembers, revision[Member]{name, before, after})
		for _, rev := range instanceRevisions(before, after) {
			service := cmp.Or(rev.after, rev.before).Service
			ofServices[service] = append(ofServices[service], rev)
		}
	}
	if mayHaveMissed {
		for _, service := range v.followedServices() {
			if _, ok := ofServices[service.name]; !ok {
				ofServices[service.name] = nil
			}
		}
	}
	// The services come first, so that a loop over members finds them up to date.
	for name, revisions := range ofServices {
		if service, ok := v.services.Load(name); ok {
			service.(*Service).apply(revisions, mayHaveMissed)
		}
	}
	v.members.apply(ofMembers, mayHaveMissed)
	close(v.changed)
	v.changed = make(chan struct{})
}

// instanceRevisions compares the instances of two records of a member. Either may be nil.
func instanceRevisions(before, after *Member) (revisions []revision[Instance]) {
	if before != nil {
		for _, old := range before.Instances {
			if after.instance(old.Name) == nil {
				revisions = append(revisions, revision[Instance]{old.Name, old, nil})
			}
		}
	}
	if after != nil {
		for _, in := range after.Instances {
			if old := before.instance(in.Name); old == nil || !old.equal(in) {
				revisions = append(revisions, revision[Instance]{in.Name, old, in})
			}
		}
	}
	return revisions
}

func (v *view) setProblem(problem *Problem) {
	before := v.problem.Swap(problem)
	if problem != nil && (before == nil || before.Kind != problem.Kind) {
		v.log.Warn("memberd: the view of the cluster may be stale", "kind", problem.Kind, "reason", problem.Text)
	} else if problem == nil && before != nil {
		v.log.Info("memberd: the view of the cluster is current again")
	}
}

// awaitInstance waits until the view's record of an instance, or nil, meets the condition. The
// agent replies on one socket and publishes on another, so a program could otherwise miss its own
// change in the next lookup.
func (v *view) awaitInstance(ctx context.Context, member, name string, condition func(*Instance) bool) {
	timeout := time.After(ownChangeTimeout)
	for {
		v.mutex.Lock()
		changed, isMet := v.changed, condition(v.members.find(member).instance(name))
		v.mutex.Unlock()
		if isMet {
			return
		}
		select {
		case <-changed:
			continue
		case <-timeout:
		case <-ctx.Done():
		case <-v.members.closed:
		}
		return
	}
}
