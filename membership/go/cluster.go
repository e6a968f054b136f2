package memberd

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"
)

const (
	defaultTimeout = 10 * time.Second

	// Close waits this long for the functions that Lead runs. One of them may be its caller.
	leadersTimeout = 5 * time.Second
)

// A Config has the options of a connection. The zero value is what [Connect] uses.
type Config struct {
	// RuntimeDir is the directory of the agent's sockets. The default is $MEMBERD_RUNTIME_DIR, or
	// else the directory of this user's own agent if there is one, or else /run/memberd.
	RuntimeDir string
	// Timeout is how long Connect and [Cluster.Serve] wait for an agent that isn't there yet, and
	// [Cluster.Lead] for a lease store to be configured. The default is 10 s.
	Timeout time.Duration
	// Logger gets a warning when the view may be stale, or a registration or lease is lost, and a
	// line when that is over. The default is [slog.Default].
	Logger *slog.Logger
}

// A Cluster is this process's view of the cluster, which follows the agent until [Cluster.Close].
type Cluster struct {
	config Config
	ctx    context.Context // ends at Close
	cancel context.CancelCauseFunc
	view   *view
	agent  *privateAgent // nil without Join

	mutex      sync.Mutex // orders the start of goroutines and Close
	goroutines sync.WaitGroup
	leaders    sync.WaitGroup

	registrations sync.Map // the service of each *Registration whose goroutine runs
}

// Connect connects to the agent of this machine, with the defaults of [Config].
func Connect(ctx context.Context) (*Cluster, error) { return Config{}.Connect(ctx) }

// Connect returns when the agent has sent the list of members. If no agent has within the Timeout,
// or before ctx ends, the error wraps [ErrNoAgent] and says why. The time in which the agent says
// that it is starting doesn't count towards the Timeout.
//
// The context limits only this wait. The Cluster lasts until [Cluster.Close].
func (config Config) Connect(ctx context.Context) (*Cluster, error) {
	return config.connect(ctx, cmp.Or(config.Timeout, defaultTimeout), nil)
}

func (config Config) connect(ctx context.Context, timeout time.Duration, agent *privateAgent) (*Cluster, error) {
	config.Timeout = cmp.Or(config.Timeout, defaultTimeout)
	config.Logger = cmp.Or(config.Logger, slog.Default())
	c := &Cluster{config: config, agent: agent}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.view = newView(c.ctx.Done(), config.Logger)
	first := newFirstContact()
	f := &follower{view: c.view, dir: config.RuntimeDir, first: first}
	c.start(func() { f.run(c.ctx) })
	c.start(func() { (&takeover{view: c.view}).run(c.ctx) })
	if err := first.wait(ctx, timeout, cmp.Or(config.RuntimeDir, findRuntimeDir())); err != nil {
		c.Close()
		return nil, err
	}
	c.config.RuntimeDir = f.dir
	return c, nil
}

// enter counts a task that Close must wait for. It returns false if the Cluster is closed.
func (c *Cluster) enter(tasks *sync.WaitGroup) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	tasks.Add(1)
	return true
}

// start runs a goroutine that Close waits for. It returns false if the Cluster is closed.
func (c *Cluster) start(task func()) bool {
	if !c.enter(&c.goroutines) {
		return false
	}
	go func() {
		defer c.goroutines.Done()
		task()
	}()
	return true
}

// Close stops this process's registrations in order, ends all loops over changes and all calls of
// [Cluster.Lead], and waits for the package's goroutines. Lookups then answer from the last view.
// After [Join], it also waits until the agent has left the cluster, and kills it after 3 s.
// Close may be called again, and always returns nil.
//
// If the process ends without Close or [Registration.Stop], its instances end too, but the
// cluster's status counts that as a crash.
func (c *Cluster) Close() error {
	c.mutex.Lock()
	c.cancel(ErrClosed)
	c.mutex.Unlock()
	c.goroutines.Wait()
	if c.agent != nil {
		c.agent.stop()
	}
	ended := make(chan struct{})
	go func() {
		c.leaders.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(leadersTimeout):
	}
	return nil
}

// RuntimeDir returns the directory of the agent's sockets.
func (c *Cluster) RuntimeDir() string { return c.config.RuntimeDir }

// Problem returns a [*Problem] while the view may differ from that of the cluster, and otherwise
// nil. All lookups still answer then, from what the agent knew last.
func (c *Cluster) Problem() error {
	if c.ctx.Err() != nil {
		return silence(ErrClosed)
	}
	problem := c.view.problem.Load()
	if problem == nil {
		return nil
	}
	if problem.Kind == "silent" && c.agent != nil {
		return cmp.Or(c.agent.failure.Load(), problem)
	}
	return problem
}

// Members returns all members, sorted by name. Those that are dead or have left stay listed for a
// while.
func (c *Cluster) Members() []*Member { return c.view.members.all() }

// Member returns the member of this name, or nil.
func (c *Cluster) Member(name string) *Member { return c.view.members.find(name) }

// LocalMember returns the member of the agent that this process is connected to.
func (c *Cluster) LocalMember() *Member { return c.view.local.Load() }

// MemberChanges yields a change for each listed member at first, and then waits for further
// changes, until ctx ends or the Cluster is closed.
//
// The changes always add up to the present state. After a restart of the agent, the loop gets the
// difference to what it has seen. A loop that falls more than 1,000 changes behind may get only the
// net change of each member. A slow loop delays neither lookups nor other loops.
func (c *Cluster) MemberChanges(ctx context.Context) iter.Seq[MemberChange] {
	return func(yield func(MemberChange) bool) {
		for rev := range c.view.members.revisions(ctx) {
			if !yield(memberChange(rev.before, rev.after)) {
				return
			}
		}
	}
}

// Changes is like [Cluster.MemberChanges], but each change also knows which keys it has moved.
func (c *Cluster) Changes(ctx context.Context) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		changesOf(ctx, c.view.members, newMoveTracker().changes)(yield)
	}
}

// Ring returns the present ring of the members that are alive or suspect. Only the first call
// computes it; later calls never wait.
func (c *Cluster) Ring() *Ring[Member] { return c.view.members.presentRing() }

// Owner returns the member that owns the key on the present [Cluster.Ring], or nil if no member has
// a weight.
func (c *Cluster) Owner(key string) *Member { return c.Ring().Owner(key) }

// Owners returns the key's replica set on the present [Cluster.Ring]: see [Ring.Owners].
func (c *Cluster) Owners(key string, count int) []*Member { return c.Ring().Owners(key, count) }

// RingChanges is [Service.RingChanges] for the ring of the members.
func (c *Cluster) RingChanges(ctx context.Context) iter.Seq2[*Ring[Member], *Ring[Member]] {
	return c.view.members.rings(ctx)
}

// Service returns the service of this name, even if it has no instances yet. The Cluster follows
// that service from then on, and returns the same value at each call. A service without instances is
// released once the program no longer refers to it.
func (c *Cluster) Service(name string) *Service { return c.view.service(name) }
