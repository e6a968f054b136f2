package memberd

// Runs the agent of Join, passes its log on, and starts it again when it has ended.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	restartPause = time.Second     // between two starts
	failurePause = 2 * time.Second // between an error of the agent and its next start
	leaveTimeout = 3 * time.Second // Close then kills the agent.

	touchInterval = 10 * time.Minute

	imageAdvice = "the agent needs glibc and libstdc++, as in the image gcr.io/distroless/cc-debian12"
)

// A privateAgent is the child process of one Cluster.
type privateAgent struct {
	program   string
	arguments []string
	dir       *agentDir
	reserved  *os.File // see reservePort; nil if the program has chosen the port
	log       *slog.Logger
	leave     context.CancelFunc
	ended     chan struct{}

	checkRefusal error // nil if the agent can run health checks

	hasJoined atomic.Bool             // Until then, Join returns a failure, so the log needn't have it.
	failure   atomic.Pointer[Problem] // why the agent can't run; nil if it runs, or was only killed
}

// startPrivateAgent takes the directory and the port over. It calls failJoin whenever the agent
// ends by itself.
func startPrivateAgent(program string, arguments []string, dir *agentDir, reserved *os.File, log *slog.Logger, failJoin func(error)) *privateAgent {
	ctx, leave := context.WithCancel(context.Background())
	a := &privateAgent{
		program: program, arguments: arguments, dir: dir, reserved: reserved, log: log,
		leave: leave, ended: make(chan struct{}), checkRefusal: checkRefusal(program),
	}
	go a.keepRunning(ctx, failJoin)
	return a
}

// stop returns when the agent has ended, because a container ends with its first process.
func (a *privateAgent) stop() {
	a.leave()
	<-a.ended
}

func (a *privateAgent) keepRunning(ctx context.Context, failJoin func(error)) {
	defer close(a.ended)
	defer a.reserved.Close()
	defer a.dir.remove()
	for pause := time.Duration(0); sleep(ctx, pause); {
		began := time.Now()
		failure, exit := a.run(ctx)
		if ctx.Err() != nil {
			return
		}
		failJoin(fmt.Errorf("%w: %s", ErrRefused, cmp.Or(failure, a.program+" has ended: "+exit)))
		if failure == "" {
			pause = restartPause - time.Since(began)
			a.failure.Store(nil)
			if a.hasJoined.Load() {
				a.log.Warn("memberd: the agent has ended, and is started again", "reason", exit)
			}
			continue
		}
		pause = failurePause
		problem := silence(fmt.Errorf("%w, because it can't run: %s", ErrNoAgent, failure))
		if before := a.failure.Swap(problem); a.hasJoined.Load() && (before == nil || before.Text != problem.Text) {
			a.log.Error("memberd: the agent can't run", "reason", failure)
		}
	}
}

// run runs the agent once. It returns the agent's error if there is one, and how the process ended.
func (a *privateAgent) run(ctx context.Context) (failure, exit string) {
	if err := a.dir.claim(); err != nil { // The directory may have been removed.
		return err.Error(), ""
	}
	output := &agentLog{log: a.log}
	process := exec.CommandContext(ctx, a.program, a.arguments...)
	process.Args = append(process.Args, "--log-level=warning", "--log-format=json")
	process.Dir, process.Stderr, process.WaitDelay = "/", output, leaveTimeout
	// Only the program may tell systemd that its unit is ready, or stops.
	process.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "NOTIFY_SOCKET=") })
	a.dir.attach(process)
	if err := process.Start(); err != nil {
		return a.explainStart(err), ""
	}
	ended := make(chan error)
	go func() { ended <- process.Wait() }()
	for hasLasted := time.After(failurePause); ; {
		select {
		case <-hasLasted:
			a.failure.Store(nil)
		case <-time.After(touchInterval):
			a.dir.touch()
		case err := <-ended:
			if process.ProcessState == nil { // The program has reaped it, as a container's process 1 may.
				return a.explain(output.lastWords), err.Error()
			}
			return a.explain(output.lastWords), process.ProcessState.String()
		}
	}
}

// explainStart corrects the kernel, which reports a missing dynamic loader as a missing program.
func (a *privateAgent) explainStart(err error) string {
	failed, hasPath := errors.AsType[*fs.PathError](err)
	if errors.Is(err, fs.ErrNotExist) && hasPath && isSameFile(failed.Path, a.program) {
		return a.program + " exists, but its dynamic loader doesn't: " + imageAdvice
	}
	return "the agent can't be started: " + err.Error()
}

// explain words an error of the agent for a user who has only the program memberd.
func (a *privateAgent) explain(failure string) string {
	if _, rest, _ := strings.Cut(failure, "error while loading shared libraries: "); strings.Contains(rest, "No such file") {
		library, _, _ := strings.Cut(rest, ":")
		return fmt.Sprintf("%s lacks the library %s: beside the libraries of its tar file or package, %s", a.program, library, imageAdvice)
	}
	return strings.ReplaceAll(failure, "memberctl keys generate", "memberd --generate-key")
}

// An agentLog is the stderr of one run of the agent.
type agentLog struct {
	log       *slog.Logger
	rest      []byte // an incomplete line
	lastWords string // The first line that is no JSON says why the agent ends.
}

func (l *agentLog) Write(data []byte) (int, error) {
	lines := bytes.Split(append(l.rest, data...), []byte("\n"))
	l.rest = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		var entry struct{ Level, Message string }
		switch err := json.Unmarshal(line, &entry); {
		case err == nil && entry.Level == "error":
			l.log.Error("memberd: " + entry.Message)
		case err == nil:
			l.log.Warn("memberd: " + entry.Message)
		case l.lastWords == "" && !bytes.HasPrefix(line, []byte(`{"time"`)): // The agent cuts long lines.
			l.lastWords = strings.TrimPrefix(string(line), "memberd: ")
		default:
			l.log.Warn("memberd: " + string(line))
		}
	}
	return len(data), nil
}
