// What the tests of this package share.

package memberd

import (
	"context"
	"flag"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"
)

const patience = 60 * time.Second

var (
	quiet   = slog.New(slog.NewTextHandler(io.Discard, nil))
	longAgo = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
)

// TestMain gives the examples a real agent, and checks that no goroutine of the package is left.
func TestMain(m *testing.M) {
	flag.Parse()
	if _, err := exec.LookPath("memberd"); err != nil {
		fmt.Println("SKIP: the examples and the tests with real agents need memberd on the PATH")
		flag.Set("test.skip", "^Example|RealAgent|^TestJoin")
		os.Exit(m.Run())
	}
	dir := must(os.MkdirTemp("", "memberd-go"))
	agent := newRealAgent(dir, "ash", freePort(), 0)
	agent.start()
	os.Setenv("MEMBERD_RUNTIME_DIR", agent.dir)
	code := m.Run()
	agent.stop(os.Kill)
	os.RemoveAll(dir)
	if left := packageGoroutines(); left != "" {
		fmt.Println("FAIL: goroutines are left:\n" + left)
		code = 1
	}
	os.Exit(code)
}

// packageGoroutines returns the stacks of the goroutines that the package, not a test, has started.
func packageGoroutines() (left string) {
	for range 100 { // A goroutine needs a moment between its last statement and its end.
		buffer := make([]byte, 1<<20)
		left = ""
		for stack := range strings.SplitSeq(string(buffer[:runtime.Stack(buffer, true)]), "\n\n") {
			if _, creator, _ := strings.Cut(stack, "created by memberd.example/memberd."); creator != "" && !strings.Contains(creator, "_test.go") {
				left += stack + "\n\n"
			}
		}
		if left == "" {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return left
}

// shortTempDir keeps the paths of sockets within their limit, which t.TempDir doesn't.
func shortTempDir(t *testing.T) string {
	dir := must(os.MkdirTemp("", "memberd-go"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func connect(t *testing.T, dir string) *Cluster {
	t.Helper()
	cluster, err := Config{RuntimeDir: dir, Timeout: patience, Logger: quiet}.Connect(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cluster.Close() })
	return cluster
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("it never became true that " + what)
		}
	}
}

func receive[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(patience):
		t.Fatal("nothing has arrived")
	}
	return value
}

// collect runs a loop until its Cluster is closed.
func collect[T any](values iter.Seq[T]) <-chan T {
	collected := make(chan T, 100_000)
	go func() {
		defer close(collected)
		for value := range values {
			collected <- value
		}
	}()
	return collected
}

// ringSizes yields the sizes of the rings before and after each change.
func ringSizes[T any](rings iter.Seq2[*Ring[T], *Ring[T]]) <-chan [2]int {
	return collect(func(yield func([2]int) bool) {
		for before, after := range rings {
			yield([2]int{before.Len(), after.Len()})
		}
	})
}

func expectChanges(t *testing.T, changes <-chan MemberChange, want ...string) {
	t.Helper()
	for _, wanted := range want {
		change := receive(t, changes)
		expectEqual(t, "a change", fmt.Sprint(change.Member, " ", change.Kind), wanted)
	}
}

func problemKind(cluster *Cluster) string {
	if problem, ok := cluster.Problem().(*Problem); ok {
		return problem.Kind
	}
	return ""
}
