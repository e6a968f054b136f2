// Join and its agent. tests/client/system/go_programs_test.py kills and restarts whole programs.

package memberd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func freeAddress() string { return fmt.Sprint("127.0.0.1:", freePort()) }

func tryJoin(ctx context.Context, t *testing.T, options JoinOptions) (*Cluster, error) {
	return tryJoinWithTags(ctx, t, options, nil)
}

func tryJoinWithTags(ctx context.Context, t *testing.T, options JoinOptions, tags map[string]string) (*Cluster, error) {
	options.Listen, options.Logger = cmp.Or(options.Listen, freeAddress()), cmp.Or(options.Logger, quiet)
	options.Insecure = options.Insecure || options.Keys == ""
	cluster, err := JoinWithTags(ctx, "test", options, tags)
	if err == nil {
		t.Cleanup(func() { cluster.Close() })
	}
	return cluster, err
}

func TestJoinWithPassesThePhiThresholdToTheAgent(t *testing.T) {
	t.Parallel()
	ctx, options := context.Background(), JoinOptions{Listen: "127.0.0.1:0", Insecure: true, Logger: quiet}
	must(JoinWith(ctx, "test", options, WithPhiThreshold(12.5))).Close()
	_, err := JoinWith(ctx, "test", options, WithPhiThreshold(33))
	expectError(t, err, ErrRefused, "phi_threshold must be a number from 8 to 32")
}

func join(t *testing.T, options JoinOptions) *Cluster {
	t.Helper()
	cluster, err := tryJoin(context.Background(), t, options)
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

func expectError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("want %q with %q, got: %v", kind, text, err)
	}
}

func newKeys(t *testing.T) string {
	dir := shortTempDir(t) + "/keys"
	must(exec.Command("memberd", "--generate-key", dir).Output())
	return dir
}

func agentPID(cluster *Cluster) int {
	return must(strconv.Atoi(strings.TrimSpace(string(must(os.ReadFile(cluster.RuntimeDir() + "/lock"))))))
}

// newLog returns a logger, and a function that counts a text in its lines.
func newLog(t *testing.T) (*slog.Logger, func(string) int) {
	file := must(os.Create(shortTempDir(t) + "/log"))
	t.Cleanup(func() { file.Close() })
	return slog.New(slog.NewTextHandler(file, nil)), func(text string) int { return strings.Count(string(must(os.ReadFile(file.Name()))), text) }
}

// awaitNewAgent returns when another agent than before the fault answers.
func awaitNewAgent(t *testing.T, cluster *Cluster, fault func()) {
	t.Helper()
	before := cluster.LocalMember().ID
	fault()
	eventually(t, "a new agent answers", func() bool { return cluster.LocalMember().ID != before && cluster.Problem() == nil })
}

func TestJoinStartsARealAgentWithItsOptionsWhichLeavesAtClose(t *testing.T) {
	t.Parallel()
	keys, seed, page, ctx := newKeys(t), freeAddress(), freeAddress(), context.Background()
	first := join(t, JoinOptions{Keys: keys, Listen: seed, Seeds: []string{seed}, HTTP: page})
	second := join(t, JoinOptions{Keys: keys, Seeds: []string{seed + "\n"}, Name: "birch", Zone: "east"})
	serve(t, second, ServeOptions{})
	awaitInstances(t, first, "birch/kv/1 ready 1")
	expectEqual(t, "the zone", first.Member("birch").Zone, "east")
	expectEqual(t, "the default name", strings.HasSuffix(must(os.Hostname())+"-"+seed[len("127.0.0.1:"):], first.LocalMember().Name), true)
	eventually(t, "the agent serves HTTP", func() bool {
		response, err := http.Head("http://" + page + "/readyz")
		return err == nil && response.StatusCode == http.StatusOK
	})
	rebound := must(http.NewRequest(http.MethodHead, "http://"+page+"/readyz", nil))
	rebound.Host = "rebound.example"
	expectEqual(t, "the status for a foreign host name", must(http.DefaultClient.Do(rebound)).StatusCode, http.StatusForbidden)
	expectError(t, second.Lead(ctx, "a", nil), ErrRefused, "Lead needs an installed agent")

	pid := agentPID(second)
	second.Close()
	expectEqual(t, "the agent and its directory", []any{syscall.Kill(pid, 0), exists(second.RuntimeDir())}, []any{syscall.ESRCH, false})
	eventually(t, "it has left", func() bool { return first.Member("birch").State == Left })

	pid = agentPID(first)
	syscall.Kill(pid, syscall.SIGSTOP)
	first.Close()
	expectEqual(t, "a frozen agent after Close", syscall.Kill(pid, 0), error(syscall.ESRCH))
}

func TestJoinOnPortZeroKeepsItsAddressAndTagsAcrossARestart(t *testing.T) {
	t.Parallel()
	ctx, options, tags := context.Background(), JoinOptions{Listen: "127.0.0.1:0"}, map[string]string{"http": "a=b, [é]"}
	first := must(tryJoinWithTags(ctx, t, options, tags))
	before := first.LocalMember()
	expectEqual(t, "the only member's tags", first.Owner("key").Tags, tags)
	options.Seeds = []string{before.Address}
	join(t, options)
	third := must(tryJoinWithTags(ctx, t, options, tags))
	expectEqual(t, "the replicas", len(third.Owners("key", 9)), 3)
	atSeed := must(Config{RuntimeDir: first.RuntimeDir(), Logger: quiet}.Connect(context.Background()))
	expectEqual(t, "the tags at the seed", atSeed.Member(third.LocalMember().Name).Tags, tags)
	atSeed.Close()

	awaitNewAgent(t, first, func() { syscall.Kill(agentPID(first), syscall.SIGKILL) })
	after := first.LocalMember()
	expectEqual(t, "the member", []string{after.Name, after.Address, after.Tags["http"]}, []string{before.Name, before.Address, "a=b, [é]"})
}

func TestJoinGivesEachSeedWithoutAPortItsOwn(t *testing.T) {
	t.Parallel()
	first, seeds := join(t, JoinOptions{}), []string{"127.0.0.3, 127.0.0.1,"}
	join(t, JoinOptions{Name: "elm", Seeds: seeds, Listen: strings.Replace(first.LocalMember().Address, ".1:", ".2:", 1)})
	eventually(t, "the seed lists it", func() bool { return first.Member("elm") != nil })
	expectEqual(t, "the caller's seeds", seeds, []string{"127.0.0.3, 127.0.0.1,"})
}

// It isn't parallel, because it changes the environment, and runs files that it has just written.
func TestJoinNamesWhatAnImageLacksAndRunsChecksWithMemberctl(t *testing.T) {
	agent, dir, ctx := must(exec.LookPath("memberd")), shortTempDir(t), context.Background()
	t.Setenv("PATH", dir)
	script := func(text string) JoinOptions {
		must(0, os.WriteFile(dir+"/script", []byte(text), 0o700))
		return JoinOptions{Program: dir + "/script"}
	}
	_, err := tryJoin(ctx, t, script("#!/no/loader\n"))
	expectError(t, err, ErrRefused, "its dynamic loader doesn't: the agent needs glibc")
	_, err = tryJoin(ctx, t, script("#!/bin/sh\necho 'a: error while loading shared libraries: libstdc++.so.6: No such file' >&2"))
	expectError(t, err, ErrRefused, "lacks the library libstdc++.so.6")
	_, err = join(t, script("#!/bin/sh\nexec '"+agent+`' "$@"`)).Serve(ctx, "kv", 7000, ServeOptions{Check: "tcp"})
	expectError(t, err, ErrRefused, "unpack the tar file")

	var isChecked atomic.Bool
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	go http.Serve(listener, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { isChecked.Store(true) }))
	must(0, os.Symlink(agent, dir+"/memberd"))
	must(join(t, JoinOptions{}).Serve(ctx, "kv", listener.Addr().(*net.TCPAddr).Port, ServeOptions{Check: "/health"}))
	eventually(t, "the agent runs the check", isChecked.Load)
}

func TestJoinKeepsTheProfilePairAcrossARestart(t *testing.T) {
	t.Parallel()
	cluster := join(t, JoinOptions{Profile: "pair"})
	awaitNewAgent(t, cluster, func() { syscall.Kill(agentPID(cluster), syscall.SIGKILL) })
	if info := (&realAgent{dir: cluster.RuntimeDir()}).control("info", "--json"); !strings.Contains(info, `"pair"`) {
		t.Fatal(info)
	}
}

func TestJoinStartsItsAgentAgainAndSaysWhyThatFails(t *testing.T) {
	t.Parallel()
	log, count := newLog(t)
	keys := newKeys(t)
	cluster := join(t, JoinOptions{Name: "ash", Keys: keys, Logger: log})
	me := serve(t, cluster, ServeOptions{})

	awaitNewAgent(t, cluster, func() {
		must(0, os.Rename(keys, keys+".away"))
		syscall.Kill(agentPID(cluster), syscall.SIGKILL)
		eventually(t, "the problem has the reason", func() bool { return strings.Contains(fmt.Sprint(cluster.Problem()), keys) })
		expectEqual(t, "its kind", problemKind(cluster), "silent")
		must(0, os.Rename(keys+".away", keys))
	})
	expectEqual(t, "the log has both ends", count("signal: killed") == 1 && count(`ERROR msg="memberd: the agent can't run`) > 0, true)

	awaitNewAgent(t, cluster, func() { os.RemoveAll(cluster.RuntimeDir()) })
	eventually(t, "the instance is registered again", func() bool { return me.SetWeight(context.Background(), 2) == nil })
	awaitInstances(t, cluster, "ash/kv/1 ready 2")
}

func TestJoinIsAloneWithTheWrongKeyAndLogsTheWarningOfItsAgent(t *testing.T) {
	t.Parallel()
	log, count := newLog(t)
	seeds := []string{join(t, JoinOptions{Keys: newKeys(t)}).LocalMember().Address}
	expectEqual(t, "the problem", problemKind(join(t, JoinOptions{Keys: newKeys(t), Seeds: seeds, Logger: log})), "alone")
	eventually(t, "the log says why", func() bool { return count(`WARN msg="memberd: `+seeds[0]+" closes each connection") > 0 })
}

func TestJoinSaysWhatAnOperatorMustCorrect(t *testing.T) {
	t.Parallel()
	ctx, taken := context.Background(), must(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	seed := join(t, JoinOptions{Keys: newKeys(t)}).LocalMember().Address
	for text, options := range map[string]JoinOptions{
		"needs a port": {Listen: "127.0.0.1:0", Seeds: []string{"[::1]"}},
		"ADDRESS:PORT": {Listen: "7748"}, "NUL": {Zone: "a\x00"},
		"either Keys": {Keys: "/", Insecure: true}, "no such file": {Keys: "/no/keys"}, "memberd --generate-key": {Keys: shortTempDir(t)},
		"must be HOST or HOST:PORT": {Seeds: []string{""}}, "profile": {Profile: "moon"}, "advertise": {Advertise: "1:2:3"},
		"in use": {Listen: taken.Addr().String()}, "another call of Join": {Listen: seed},
		"uses keys": {Seeds: []string{seed}}, "exit status 1": {Program: "false"},
	} {
		_, err := tryJoin(ctx, t, options)
		expectError(t, err, ErrRefused, text)
	}
	for text, tags := range map[string]map[string]string{`contain "="`: {"a=b": ""}, "UTF-8": {"a": "\xff"}} {
		_, err := tryJoinWithTags(ctx, t, JoinOptions{Listen: "127.0.0.1:0"}, tags)
		expectError(t, err, ErrRefused, text)
	}
	_, err := Join(ctx, "", JoinOptions{Listen: freeAddress(), Insecure: true})
	expectError(t, err, ErrRefused, "needs a name")
	_, err = Join(ctx, "test", JoinOptions{Listen: freeAddress()})
	expectError(t, err, ErrRefused, "either Keys")
	_, err = tryJoin(ctx, t, JoinOptions{Program: "/no/memberd"})
	expectError(t, err, exec.ErrNotFound, "/no/memberd")

	short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	_, err = tryJoin(short, t, JoinOptions{Seeds: []string{taken.Addr().String()}})
	expectError(t, err, context.DeadlineExceeded, "")
}

// It isn't parallel, because it changes the environment.
func TestJoinUsesOnlyAPrivateDirectoryAndKeepsItsFilesNew(t *testing.T) {
	base, listen := shortTempDir(t), freeAddress()
	t.Setenv("TMPDIR", base)
	claim := func() string {
		dir := must(claimAgentDir(context.Background(), "test", listen))
		defer dir.remove()
		must(0, os.Chtimes(dir.lifeline.Name(), longAgo, longAgo))
		dir.touch()
		expectEqual(t, "the lifeline is new", must(dir.lifeline.Stat()).ModTime().After(longAgo), true)
		return dir.path
	}
	preferred := claim()
	expectEqual(t, "it is in TMPDIR", strings.HasPrefix(preferred, base), true)
	must(0, os.Symlink(base, preferred))
	fallback := claim()
	expectEqual(t, "the directory instead of a link", fallback, "/tmp"+preferred[len(base):])
	must(0, errors.Join(os.Remove(preferred), os.Mkdir(preferred, 0o700), os.Chmod(preferred, 0o777)))
	expectEqual(t, "the directory instead of an open one", claim(), fallback)
	t.Setenv("TMPDIR", must(os.MkdirTemp(base, strings.Repeat("a", 80))))
	expectEqual(t, "the directory instead of a long one", claim(), fallback)
}
