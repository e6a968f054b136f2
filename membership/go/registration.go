package memberd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	weightMax      = weightMilliMax / 1000
	holdMax        = 4_000_000 * time.Second
	reasonBytesMax = 1000 // The agent refuses a line that is too long, and cuts the rest itself.

	// How long a change of a registration, or its stop, waits for the agent's confirmation.
	confirmationTimeout = 5 * time.Second
	lastAttemptTimeout  = 200 * time.Millisecond // at Close, for a stop that has timed out before
)

// ServeOptions are the optional settings of an instance.
type ServeOptions struct {
	// Weight is the instance's share of the keys and requests, relative to other instances, up to
	// 100. The default is 1.
	Weight float64
	// ZeroWeight makes the instance start with the weight 0, so that it gets no keys and no requests
	// until [Registration.SetWeight].
	ZeroWeight bool
	// Tags are shown to all clients of the service. [Registration.SetTags] changes them.
	Tags map[string]string
	// Hold is how long the instance retains its keys after its end, or after its Check has failed. If
	// the program is back within this time no key moves, but until then nothing serves those keys.
	Hold time.Duration
	// Check is a health check, by which the agent detects that the process hangs: a path such as
	// "/health" for HTTP, "grpc" for the server's health service, or "tcp". After three failures in
	// a row, or 9 s without an answer, the instance is unhealthy, and other instances get its keys.
	// Timeouts leave half of the instances ready, unless they last for a minute while another
	// instance answers. Status 429 leaves the previous verdict. The agent notices a stopped process
	// without a check.
	Check string
	// Listens says where the program listens, such as "10.0.0.9:7000" or "0.0.0.0:7000". By default
	// the agent asks the kernel. Set it if a firewall sends the requests to another port.
	Listens []string
}

// A Registration is an instance that this process has registered. It lasts until
// [Registration.Stop] or [Cluster.Close], or until the process ends, however that happens. After a
// restart of the agent, the instance is registered again.
//
// The methods that change the instance return when the agent has confirmed the change. Their
// context limits only that wait, which takes 5 s at most. If they return an error of the context or
// [ErrNoAgent], the agent still gets the change as soon as it answers.
type Registration struct {
	cluster  *Cluster
	identity atomic.Pointer[identity] // nil until the agent has accepted the instance
	wake     chan struct{}
	stopping context.Context // ends at Stop or Close
	stop     context.CancelFunc
	stopped  chan struct{}
	stopErr  error // set before stopped is closed
	stopOnce sync.Once
	running  context.Context // ends with the goroutine, and closes its connection
	giveUp   context.CancelFunc

	acceptedTags map[string]string // the latest that an agent has accepted; only the goroutine uses them

	mutex     sync.Mutex
	wanted    offer
	version   int           // of wanted
	confirmed int           // the latest version that the agent has
	problem   error         // why the instance isn't registered at present
	changed   chan struct{} // closed and replaced when confirmed or problem changes
}

type identity struct{ name, member string }

// Serve registers this process as an instance of a service. The port is 0 if it has none. Serve
// needs root or the agent's group. If the agent refuses the instance, the error wraps [ErrRefused].
//
// The instance owns keys at once, so listen on the port first. [Service.Pick] chooses it when the
// agent has seen it listen. The context limits only the wait for the agent, as [Config] Timeout does.
func (c *Cluster) Serve(ctx context.Context, service string, port int, options ServeOptions) (*Registration, error) {
	wanted, err := newOffer(service, port, options)
	if err == nil && options.Check != "" && c.agent != nil {
		err = c.agent.checkRefusal
	}
	if err != nil {
		return nil, err
	}
	r := &Registration{
		cluster: c, wanted: wanted, version: 1,
		wake: make(chan struct{}, 1), stopped: make(chan struct{}), changed: make(chan struct{}),
	}
	r.stopping, r.stop = context.WithCancel(c.ctx)
	r.running, r.giveUp = context.WithCancel(context.Background())
	first, predecessors := newFirstContact(), c.unconfirmedStops(service)
	c.registrations.Store(r, service)
	if !c.start(func() { r.keepRegistered(first, predecessors) }) {
		c.registrations.Delete(r)
		r.stop()
		return nil, ErrClosed
	}
	if err := first.wait(ctx, c.config.Timeout, c.config.RuntimeDir); err != nil {
		r.stop()
		return nil, err
	}
	r.awaitView(ctx, (*Instance).isRunning)
	return r, nil
}

func newOffer(service string, port int, options ServeOptions) (offer, error) {
	if options.ZeroWeight && options.Weight != 0 {
		return offer{}, fmt.Errorf("%w: Weight and ZeroWeight exclude each other", ErrRefused)
	}
	for _, address := range options.Listens { // The agent would skip an address that it can't read.
		if _, err := netip.ParseAddrPort(address); err != nil {
			return offer{}, fmt.Errorf("%w: Listens needs IP:PORT, not %q: %w", ErrRefused, address, err)
		}
	}
	o := offer{
		Service: service, Port: port, Tags: maps.Clone(options.Tags), Hold: options.Hold.Seconds(),
		Check: options.Check, Listens: slices.Clone(options.Listens), State: Ready,
	}
	if !options.ZeroWeight {
		o.Weight = cmp.Or(options.Weight, 1)
	}
	return o, o.check()
}

// Name returns the name of the instance, such as "ash/web/1". It may change when the agent restarts.
func (r *Registration) Name() string { return r.identity.Load().name }

// Address returns the host:port at which other machines reach the instance: its [Instance] Address
// in the present view. It is empty if the instance has no such port, while the view lacks the
// instance, and after Stop. It changes with the machine's address, and may change once the agent has
// found where the program listens.
func (r *Registration) Address() string {
	id := r.identity.Load()
	if shown := r.cluster.Member(id.member).instance(id.name); r.Is(shown) {
		return shown.Address
	}
	return ""
}

// Is reports whether the instance, which may be nil, is this one. It is false after Stop, because
// another process may then get the name. It never waits.
func (r *Registration) Is(instance *Instance) bool {
	select {
	case <-r.stopped:
		return false
	default:
		return instance != nil && instance.Name == r.Name()
	}
}

// Drain asks clients to send no new requests. The instance keeps its keys.
func (r *Registration) Drain(ctx context.Context, reason string) error {
	return r.setState(ctx, Draining, reason)
}

// MarkUnhealthy says that the instance can't serve at present. It keeps its keys.
func (r *Registration) MarkUnhealthy(ctx context.Context, reason string) error {
	return r.setState(ctx, Unhealthy, reason)
}

// MarkReady ends Drain and MarkUnhealthy, but not an operator's "memberctl drain".
func (r *Registration) MarkReady(ctx context.Context) error { return r.setState(ctx, Ready, "") }

func (r *Registration) setState(ctx context.Context, state Health, reason string) error {
	reason = strings.ToValidUTF8(reason[:min(len(reason), reasonBytesMax)], "")
	wasReady := false
	err := r.change(ctx, func(o *offer) { wasReady, o.State, o.Reason = o.State == Ready, state, reason })
	if err == nil && !(wasReady && state == Ready) {
		r.awaitView(ctx, func(in *Instance) bool { return in == nil || (in.State == Ready) == (state == Ready) })
	}
	return err
}

// SetWeight sets the instance's share of the keys and requests, from 0 to 100.
func (r *Registration) SetWeight(ctx context.Context, weight float64) error {
	err := r.change(ctx, func(o *offer) { o.Weight = weight })
	if err == nil {
		r.awaitView(ctx, func(in *Instance) bool { return in == nil || milli(in.ConfiguredWeight) == milli(weight) })
	}
	return err
}

// SetTags replaces all tags, such as a version or a load: 512 bytes each and 4 KiB together at most.
// Clients get the latest tags, but may skip earlier ones. If the agent refuses them, the instance
// keeps its former tags, and the error wraps [ErrRefused].
//
// While the agent is away, SetTags waits for 5 s, or until ctx ends. The agent still gets the tags
// when it is back, so a caller that must not wait gives ctx a short deadline.
func (r *Registration) SetTags(ctx context.Context, tags map[string]string) error {
	for name, value := range tags {
		if !utf8.ValidString(name) || !utf8.ValidString(value) { // JSON would replace such bytes silently.
			return fmt.Errorf("%w: tags must be plain text, but the tag %q isn't UTF-8", ErrRefused, name)
		}
	}
	refusal := make(chan error, 1)
	if err := r.change(ctx, func(o *offer) { o.Tags, o.tagsRefusal = maps.Clone(tags), refusal }); err != nil {
		return err
	}
	if len(refusal) > 0 {
		return <-refusal
	}
	r.awaitView(ctx, func(in *Instance) bool {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		return in == nil || maps.Equal(in.Tags, tags) || r.wanted.tagsRefusal != refusal // or a later call has replaced them
	})
	return nil
}

// SetHold replaces the Hold of [ServeOptions]. Set it to 0 before Stop if the instance won't return.
func (r *Registration) SetHold(ctx context.Context, hold time.Duration) error {
	return r.change(ctx, func(o *offer) { o.Hold = hold.Seconds() })
}

// change edits the offer, and waits until the agent has confirmed it.
func (r *Registration) change(ctx context.Context, edit func(*offer)) error {
	r.mutex.Lock()
	edited := r.wanted
	edit(&edited)
	if err := edited.check(); err != nil {
		r.mutex.Unlock()
		return err
	}
	r.wanted = edited
	r.version++
	version := r.version
	r.mutex.Unlock()
	nudge(r.wake)

	for timeout := time.After(confirmationTimeout); ; {
		r.mutex.Lock()
		confirmed, problem, changed := r.confirmed, r.problem, r.changed
		r.mutex.Unlock()
		if confirmed >= version {
			return nil
		}
		select {
		case <-changed:
		case <-r.stopping.Done():
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("memberd: the agent hasn't confirmed the change of %s yet: %w", r.Name(), ctx.Err())
		case <-timeout:
			return cmp.Or(problem, noAgent(r.cluster.config.RuntimeDir, os.ErrDeadlineExceeded))
		}
	}
}

// Stop ends the instance in order. Other instances get its keys, after its Hold if it has one.
// Stop waits 5 s at most for an agent that hangs, and may be called again. If it returns
// [ErrNoAgent], the agent gets the stop as soon as it answers, unless the Cluster is closed by then.
//
// Other members learn of the stop a moment later, so go on answering requests for about a second.
func (r *Registration) Stop() error {
	r.stop()
	<-r.stopped
	return r.stopErr
}

// Problem says why the instance isn't registered at present, or why it gets no requests or keys
// although it is: for example, it listens only on localhost, or not yet. It is nil if all is well.
func (r *Registration) Problem() error {
	r.mutex.Lock()
	problem, wanted := r.problem, r.wanted
	r.mutex.Unlock()
	if r.stopping.Err() != nil {
		return ErrClosed
	}
	if problem != nil {
		return problem
	}
	if ofView := r.cluster.view.problem.Load(); ofView != nil && ofView.Kind == "removed" {
		return ofView
	}
	id := r.identity.Load()
	shown := r.cluster.Member(id.member).instance(id.name)
	if shown != nil && shown.State == Unhealthy && (wanted.State == Ready || shown.Weight == 0 && wanted.Weight > 0) {
		return fmt.Errorf("memberd: %s is unhealthy: %s", id.name, shown.Reason)
	}
	return nil
}

func (r *Registration) awaitView(ctx context.Context, condition func(*Instance) bool) {
	id := r.identity.Load()
	r.cluster.view.awaitInstance(ctx, id.member, id.name, condition)
}
