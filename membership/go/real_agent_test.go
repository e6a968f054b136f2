// Registrations, and real agents that crash, hang or start late.

package memberd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A realAgent is a process of the memberd on the PATH.
type realAgent struct {
	dir     string
	port    int
	command []string
	process *exec.Cmd
}

func freePort() int {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port
}

func newRealAgent(root, name string, port, seedPort int, options ...string) *realAgent {
	a := &realAgent{dir: filepath.Join(root, name), port: port}
	a.command = append([]string{"--pdeathsig", "KILL", "memberd", "--name", name, "--cluster", root, "--insecure",
		"--bind", fmt.Sprint("127.0.0.1:", port), "--runtime-dir", a.dir}, options...)
	if seedPort != 0 && seedPort != port {
		a.command = append(a.command, "--join", fmt.Sprint("127.0.0.1:", seedPort))
	}
	return a
}

func (a *realAgent) start() {
	a.process = exec.Command("setpriv", a.command...)
	output := must(a.process.StdoutPipe())
	must(0, a.process.Start())
	if line, err := bufio.NewReader(output).ReadString('\n'); !strings.HasPrefix(line, "memberd ready") {
		panic(fmt.Sprint("the agent doesn't start: ", a.command, err))
	}
}

func (a *realAgent) stop(signal os.Signal) {
	a.process.Process.Signal(signal)
	a.process.Wait()
}

// control returns what memberctl prints.
func (a *realAgent) control(words ...string) string {
	output, _ := exec.Command("memberctl", append([]string{"--runtime-dir", a.dir}, words...)...).CombinedOutput()
	return string(output)
}

// startRealAgents starts a cluster. The last agent is the seed.
func startRealAgents(t *testing.T, names []string, options ...string) (agents []*realAgent) {
	t.Parallel()
	root, seedPort := shortTempDir(t), freePort()
	agents = make([]*realAgent, len(names))
	for i := len(names) - 1; i >= 0; i-- {
		port := seedPort
		if i < len(names)-1 {
			port = freePort()
		}
		agents[i] = newRealAgent(root, names[i], port, seedPort, options...)
		agents[i].start()
		t.Cleanup(func() { agents[i].stop(os.Kill) })
	}
	return agents
}

// serve registers an instance of "kv" that listens.
func serve(t *testing.T, cluster *Cluster, options ServeOptions) *Registration {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	return must(cluster.Serve(context.Background(), "kv", listener.Addr().(*net.TCPAddr).Port, options))
}

// awaitInstances waits until the ring of "kv" has these names, states and weights.
func awaitInstances(t *testing.T, cluster *Cluster, want ...string) {
	t.Helper()
	eventually(t, fmt.Sprint("the instances are ", want), func() bool {
		var got []string
		for _, in := range cluster.Service("kv").Ring().All() {
			got = append(got, fmt.Sprint(in, " ", in.State, " ", in.ConfiguredWeight))
		}
		return fmt.Sprint(got) == fmt.Sprint(want)
	})
}

func TestRealAgentsReportJoinsTagsLeavesAndDeaths(t *testing.T) {
	agents := startRealAgents(t, []string{"ash", "birch", "cedar", "elm"}, "--zone", "east")
	cluster := connect(t, agents[3].dir)
	eventually(t, "all have joined", func() bool { return cluster.Ring().Len() == 4 })
	changes := collect(cluster.MemberChanges(context.Background()))
	await := func(name string, kind ChangeKind, role string) {
		t.Helper()
		for c := receive(t, changes); c.Member.Name != name || c.Kind != kind || c.Member.Tags["role"] != role; {
			c = receive(t, changes)
		}
	}
	await("elm", MemberJoined, "")
	local := cluster.LocalMember()
	expectEqual(t, "the local member", fmt.Sprintln(local, local.Address, local.Zone, local.Health, local.Weight, local.Since.IsZero()),
		fmt.Sprintf("elm 127.0.0.1:%d east ready 1 false\n", agents[3].port))

	agents[0].control("tags", "set", "role=db")
	await("ash", MemberUpdated, "db")
	agents[1].stop(syscall.SIGTERM)
	await("birch", MemberLeft, "")
	agents[2].stop(os.Kill)
	await("cedar", MemberDied, "")

	eventually(t, "the digest is the agent's", func() bool {
		return strings.Contains(agents[3].control("ring", "--json"), hex(cluster.Ring().Digest()))
	})
}

func TestRealAgentsFollowEachChangeOfARegistration(t *testing.T) {
	agents := startRealAgents(t, []string{"ash", "birch"})
	cluster, other, ctx := connect(t, agents[0].dir), connect(t, agents[1].dir), context.Background()

	me := serve(t, cluster, ServeOptions{Weight: 2, Tags: map[string]string{"v": "1"}, Hold: time.Hour})
	awaitInstances(t, other, "ash/kv/1 ready 2")
	picked := must(other.Service("kv").Pick())
	expectEqual(t, "the pick", fmt.Sprint(me.Is(picked), me.Is(nil), picked.Tags, picked.Hold), "true false map[v:1] 1h0m0s")
	must(net.Dial("tcp", picked.Address)).Close()

	must(0, me.Drain(ctx, strings.Repeat("ü", 100_000)))
	awaitInstances(t, other, "ash/kv/1 draining 2")
	must(0, me.SetWeight(ctx, 0.5))
	awaitInstances(t, other, "ash/kv/1 draining 0.5")
	must(0, me.MarkReady(ctx))
	must(0, me.MarkUnhealthy(ctx, "no disk"))
	awaitInstances(t, other, "ash/kv/1 unhealthy 0.5")
	must(0, me.MarkReady(ctx))
	awaitInstances(t, other, "ash/kv/1 ready 0.5")

	must(0, me.Stop())
	awaitInstances(t, other, "ash/kv/1 ended 0.5")
	expectEqual(t, "after Stop", []any{me.Is(picked), me.Stop(), me.Drain(ctx, ""), me.Problem()}, []any{false, nil, ErrClosed, ErrClosed})

	me = serve(t, cluster, ServeOptions{ZeroWeight: true, Hold: time.Hour})
	awaitInstances(t, other, "ash/kv/1 ready 0")
	must(0, me.SetHold(ctx, 0))
	cluster.Close()
	awaitInstances(t, other)
	_, err := cluster.Serve(ctx, "kv", 0, ServeOptions{})
	expectEqual(t, "Serve after Close", err, ErrClosed)
}

func TestRealAgentOrTheModuleRefusesBadOffers(t *testing.T) {
	cluster, ctx := connect(t, startRealAgents(t, []string{"ash"})[0].dir), context.Background()
	for want, options := range map[string]ServeOptions{
		"weight": {Weight: math.NaN()}, "hold": {Hold: -1}, "Listens": {Listens: []string{"localhost:1"}},
		"check": {Check: "ping"}, "ZeroWeight": {Weight: 1, ZeroWeight: true},
		"longer": {Tags: map[string]string{"a": strings.Repeat("a", 70_000)}},
	} {
		if _, err := cluster.Serve(ctx, "kv", 7000, options); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
	if _, err := cluster.Serve(ctx, "a/b", 0, ServeOptions{}); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
	me := serve(t, cluster, ServeOptions{})
	if err := me.SetWeight(ctx, 101); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
	awaitInstances(t, cluster, "ash/kv/1 ready 1")
}

func TestRealAgentGetsNewTagsAndRefusedOnesChangeNothing(t *testing.T) {
	agent := startRealAgents(t, []string{"ash"})[0]
	cluster, ctx := connect(t, agent.dir), context.Background()
	me := serve(t, cluster, ServeOptions{Tags: map[string]string{"version": "1"}})
	await := func(want string) {
		t.Helper()
		eventually(t, "the instance has "+want, func() bool {
			in := cluster.LocalMember().instance(me.Name())
			return in != nil && fmt.Sprint(in.Tags, " ", in.ConfiguredWeight, " ", me.Problem()) == want+" <nil>"
		})
	}
	must(0, me.SetTags(ctx, nil))
	await("map[] 1")
	tags := map[string]string{"load": "2"}
	must(0, me.SetTags(ctx, tags))
	for _, tags["load"] = range []string{"a\n", "a\xff", strings.Repeat("a", 70_000)} {
		if err := me.SetTags(ctx, tags); !errors.Is(err, ErrRefused) {
			t.Fatal(err)
		}
	}
	must(0, me.SetWeight(ctx, 2))
	await("map[load:2] 2")

	agent.stop(os.Kill) // No agent is there to refuse the next tags.
	ended, cancel := context.WithCancel(ctx)
	cancel()
	me.SetTags(ended, tags)
	me.SetWeight(ended, 3)
	agent.start()
	await("map[load:2] 3")
}

func TestRealAgentSaysThatAnInstanceDoesNotListen(t *testing.T) {
	cluster := connect(t, startRealAgents(t, []string{"ash"})[0].dir)
	me := must(cluster.Serve(context.Background(), "kv", freePort(), ServeOptions{}))
	eventually(t, "it is starting", func() bool { return strings.Contains(fmt.Sprint(me.Problem()), "it is starting") })
}

func TestRealAgentGetsARegistrationAndItsChangesAgainAfterACrash(t *testing.T) {
	agents := startRealAgents(t, []string{"ash", "birch"})
	cluster, other := connect(t, agents[0].dir), connect(t, agents[1].dir)
	first, me := serve(t, cluster, ServeOptions{}), serve(t, cluster, ServeOptions{Weight: 2})
	must(0, first.Stop())
	awaitInstances(t, other, "ash/kv/2 ready 2")
	sizes := ringSizes(cluster.RingChanges(context.Background()))
	receive(t, sizes)

	agents[0].stop(os.Kill)
	eventually(t, "both know", func() bool { return problemKind(cluster) == "silent" && errors.Is(me.Problem(), ErrNoAgent) })
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if err := me.Drain(ended, "deploy"); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	// The agent would restore the instances from this file, which may not have the Stop yet.
	os.Remove(filepath.Join(agents[0].dir, "services"))
	agents[0].start()

	awaitInstances(t, other, "ash/kv/2 draining 2")
	awaitInstances(t, cluster, "ash/kv/2 draining 2")
	eventually(t, "all is well", func() bool { return cluster.Problem() == nil && me.Problem() == nil })
	for receive(t, sizes)[0] != 0 { // The loop begins again with an empty ring.
	}
}

func TestRealAgentThatHangsDelaysStopOnlyBriefly(t *testing.T) {
	agent := startRealAgents(t, []string{"ash"})[0]
	cluster := connect(t, agent.dir)
	me := serve(t, cluster, ServeOptions{})
	agent.process.Process.Signal(syscall.SIGSTOP)
	eventually(t, "the silence is noticed", func() bool { return problemKind(cluster) == "silent" })

	stopped := make(chan error)
	go func() { stopped <- me.Stop() }()
	if err := receive(t, stopped); !errors.Is(err, ErrNoAgent) || !strings.Contains(err.Error(), "hangs") {
		t.Fatal(err)
	}
	agent.process.Process.Signal(syscall.SIGCONT)
	eventually(t, "the view is current", func() bool { return cluster.Problem() == nil })
	awaitInstances(t, cluster)
}

// It isn't parallel, so no other test has a Cluster meanwhile.
func TestRealAgentIsLeftWithoutAGoroutineOrADescriptor(t *testing.T) {
	use := func() {
		cluster := connect(t, "")
		must(cluster.Serve(context.Background(), "kv", 0, ServeOptions{}))
		receive(t, ringSizes(cluster.Service("kv").RingChanges(context.Background())))
		cluster.Close()
	}
	use() // The runtime opens descriptors of its own at first.
	descriptors := len(must(os.ReadDir("/proc/self/fd")))
	use()
	expectEqual(t, "the goroutines", packageGoroutines(), "")
	expectEqual(t, "no descriptor is left", len(must(os.ReadDir("/proc/self/fd"))) <= descriptors, true)
}
