package memberd

import (
	"maps"
	"slices"
	"time"
)

// A MemberState says whether a member works, as far as the cluster knows.
type MemberState string

// Members that are alive or suspect own keys.
const (
	Alive   MemberState = "alive"
	Suspect MemberState = "suspect" // It may have failed; other members are checking.
	Dead    MemberState = "dead"
	Left    MemberState = "left" // Its agent was stopped, or its program of Join has ended.
)

// A Health says whether an instance, or a member as a whole, wants requests.
type Health string

// An instance keeps its keys in each of these states, unless its weight is 0.
const (
	Ready     Health = "ready"
	Draining  Health = "draining"  // It will end, or is out of service for a while.
	Unhealthy Health = "unhealthy" // It can't serve, or doesn't listen yet.
	Ended     Health = "ended"     // The instance no longer runs, but is expected back within its Hold.
)

// A Member is an agent of the cluster, at one moment.
type Member struct {
	Name    string // unique in the cluster
	ID      string // new with every start of the agent
	Address string // the agent's host:port
	Zone    string // such as a data centre; may be empty
	State   MemberState
	Since   time.Time // when the local agent saw the member enter State
	Cause   string    // what is wrong with the member, such as "process ended"; else empty
	Health  Health
	Tags    map[string]string

	// Weight is the member's share of the keys, relative to other members. It is 0 during a cordon.
	Weight float64
	// ConfiguredWeight is what the operator has set. Weight may differ to even out the shares.
	ConfiguredWeight float64
	// BrokenLink is true while the member answers other members, but not this machine.
	BrokenLink bool
	// Restarts counts the restarts that the local agent has seen. For that agent's own member, it
	// counts the returns after other members may have owned its keys.
	Restarts int
	// Instances are those of all services. A member that is dead or has left has only ended ones.
	Instances []*Instance
}

// String returns the member's name.
func (m *Member) String() string { return m.Name }

func (m *Member) isLive() bool { return m != nil && (m.State == Alive || m.State == Suspect) }

// equal ignores Since, which starts anew for all members when the local agent restarts.
func (m *Member) equal(o *Member) bool {
	return m.hasSameAttributes(o) && m.ConfiguredWeight == o.ConfiguredWeight &&
		m.BrokenLink == o.BrokenLink && m.Restarts == o.Restarts &&
		slices.EqualFunc(m.Instances, o.Instances, (*Instance).equal)
}

// hasSameAttributes compares the fields whose changes all libraries report.
func (m *Member) hasSameAttributes(o *Member) bool {
	return m.Name == o.Name && m.ID == o.ID && m.Address == o.Address && m.Zone == o.Zone && m.Weight == o.Weight &&
		m.State == o.State && m.Cause == o.Cause && m.Health == o.Health && maps.Equal(m.Tags, o.Tags)
}

// instance returns the member's instance of this name, or nil. The member may be nil too.
func (m *Member) instance(name string) *Instance {
	if m != nil {
		for _, instance := range m.Instances {
			if instance.Name == name {
				return instance
			}
		}
	}
	return nil
}

// An Instance is a process that offers a service, at one moment.
type Instance struct {
	Name    string // member/service/number, such as "ash/web/1"; unique in the cluster
	Member  string
	Service string
	Number  int    // from 1; distinguishes the instances of a service on one member
	Address string // host:port; empty if it has no port that other machines reach
	Zone    string // that of its member
	State   Health
	Reason  string // why it is draining or unhealthy
	Tags    map[string]string

	// Weight is the instance's share of the keys, relative to other instances. It is 0 during a
	// cordon, and while its health check fails.
	Weight float64
	// ConfiguredWeight is what its program has set, and its share of the requests in
	// [Service.Pick]. Weight may differ to even out the shares of keys.
	ConfiguredWeight float64
	// Hold is how long the instance retains its keys after its end.
	Hold time.Duration
	// Suspect is true while its member is suspected.
	Suspect bool
	// BrokenLink is true while its member answers other members, but not this machine.
	BrokenLink bool
	// Ejected is true while the local agent has ejected the instance as an outlier, because
	// requests of this machine's C++ or Python programs to it fail.
	Ejected bool

	handsOff bool // It takes part in handoffs, as an instance of keep() or shard() does.
}

// String returns the instance's name.
func (in *Instance) String() string { return in.Name }

func (in *Instance) isRunning() bool { return in != nil && in.State != Ended }

func (in *Instance) equal(o *Instance) bool {
	return in.Name == o.Name && in.Address == o.Address && in.Zone == o.Zone && in.State == o.State &&
		in.Reason == o.Reason && maps.Equal(in.Tags, o.Tags) && in.Weight == o.Weight &&
		in.ConfiguredWeight == o.ConfiguredWeight && in.Hold == o.Hold && in.Suspect == o.Suspect &&
		in.BrokenLink == o.BrokenLink && in.Ejected == o.Ejected
}
