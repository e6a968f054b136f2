package memberd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	defaultListen = ":7748"
	nameBytesMax  = 64

	agentStartTimeout = 30 * time.Second
	seedTimeout       = 3 * time.Second
	joinPollInterval  = 20 * time.Millisecond
)

// JoinOptions are the settings of the agent that [Join] starts. It needs Keys or Insecure.
type JoinOptions struct {
	// Seeds are members, as "HOST:PORT". A host name may have many addresses, and this member's own
	// may be among them. Without seeds, the member starts a new cluster.
	Seeds []string
	// Keys is the directory of the encryption keys, from "memberd --generate-key DIR". Each member
	// needs a copy.
	Keys string
	// Insecure does without Keys: any host that reaches the port can join. Empty Keys alone are an
	// error, because a variable that isn't set must not turn encryption off.
	Insecure bool
	// Name is unique in the cluster. The default is HOST-PORT, such as "ash-7748".
	Name string
	// Listen is the "ADDRESS:PORT" for other members. The default is port 7748 of all addresses.
	// Each process of a machine needs a port of its own.
	Listen string
	// Advertise is where other members reach this one, if that differs, as behind NAT.
	Advertise string
	// Zone is the failure domain, such as a data centre.
	Zone string
	// HTTP is the "ADDRESS:PORT" of the web page, the metrics and /readyz. Any host that reaches it
	// can read them. By default there is none.
	HTTP string
	// Profile is the timing profile: "lan" (the default), "local", "wan" or "pair". All members of a
	// cluster need the same.
	Profile string
	// Program is the path of memberd. The default is the memberd beside this program's executable,
	// or else that on the PATH.
	Program string
	// Logger gets the agent's warnings and errors, and what the Logger of [Config] gets. The default
	// is [slog.Default].
	Logger *slog.Logger
}

// Join makes this process a member of the cluster of this name, without an installed agent: it
// starts a private one, and connects to it. The agent is started again if it dies. It leaves the
// cluster at [Cluster.Close], and when this process ends, however that happens. Join handles no
// signals, and the agent outlasts SIGTERM and Ctrl-C, so that the program can stop in order.
//
// Join returns when a seed has let the member in, or after 3 s. The agent then keeps trying, and
// [Cluster.Problem] has the Kind "alone". The context limits only this wait.
//
// The error wraps [ErrRefused] for what an operator must correct, such as an option, or a port or
// name that is in use. It wraps [exec.ErrNotFound] if Join finds no memberd.
//
// [Cluster.Lead] and the Check of [ServeOptions] need an installed agent, and are refused.
func Join(ctx context.Context, cluster string, options JoinOptions) (*Cluster, error) {
	options.Listen, options.Logger = cmp.Or(options.Listen, defaultListen), cmp.Or(options.Logger, slog.Default())
	arguments, err := options.arguments(cluster)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	dir, err := claimAgentDir(ctx, cluster, options.Listen)
	if err != nil {
		return nil, err
	}
	program, err := findAgent(options.Program)
	if err != nil {
		dir.remove()
		return nil, err
	}
	joining, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	agent := startPrivateAgent(program, arguments, dir, options.Logger, fail)
	c, err := connectAsMember(joining, Config{RuntimeDir: dir.path, Logger: options.Logger}, agent)
	if cause := context.Cause(joining); err != nil && errors.Is(cause, ErrRefused) {
		return nil, cause
	}
	return c, err
}

// connectAsMember waits for the agent and its seeds. After a failure, the agent has ended.
func connectAsMember(ctx context.Context, config Config, agent *privateAgent) (*Cluster, error) {
	began := time.Now() // The agent holds back its first snapshot while it waits for a seed.
	c, err := config.connect(ctx, agentStartTimeout, agent)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(agentStartTimeout); ctx.Err() == nil && time.Now().Before(deadline); sleep(ctx, joinPollInterval) {
		kind := cmp.Or(c.view.problem.Load(), new(Problem)).Kind
		isMember := kind != "silent" && c.LocalMember().State != Left // A refused agent leaves, and then says why.
		if isMember && (kind != "alone" || time.Since(began) > seedTimeout) {
			agent.hasJoined.Store(true)
			return c, nil
		}
	}
	c.Close()
	return nil, cmp.Or(ctx.Err(), noAgent(config.RuntimeDir, os.ErrDeadlineExceeded))
}

// arguments checks only what the agent can't. The agent refuses all else that is wrong.
func (o JoinOptions) arguments(cluster string) (words []string, err error) {
	_, port, _ := net.SplitHostPort(o.Listen)
	switch number, err := strconv.ParseUint(port, 10, 16); {
	case cluster == "":
		return nil, errors.New("the cluster needs a name: it keeps two clusters apart when one gets an address that the other has used")
	case err != nil || number == 0:
		return nil, fmt.Errorf("the option Listen needs ADDRESS:PORT with a port other than 0, not %q", o.Listen)
	case o.Insecure == (o.Keys != ""):
		return nil, errors.New("set either Keys, to a directory from \"memberd --generate-key DIR\", or Insecure")
	}
	if o.Insecure {
		words = append(words, "--insecure")
	} else if o.Keys, err = filepath.Abs(o.Keys); err != nil {
		return nil, err
	} else if _, err := os.Stat(o.Keys); err != nil {
		return nil, fmt.Errorf("%w; make the cluster's keys with: memberd --generate-key DIR", err)
	}
	if o.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return nil, fmt.Errorf("the member needs a Name: %w", err)
		}
		o.Name = host + "-" + port
		o.Name = o.Name[max(0, len(o.Name)-nameBytesMax):] // The names of pods differ at their end.
	}
	for _, flag := range [][2]string{
		{"cluster", cluster}, {"keys", o.Keys}, {"name", o.Name}, {"bind", o.Listen},
		{"advertise", o.Advertise}, {"zone", o.Zone}, {"http", o.HTTP}, {"profile", o.Profile},
	} {
		if flag[1] != "" {
			words = append(words, "--"+flag[0]+"="+flag[1])
		}
	}
	if o.HTTP != "" {
		words = append(words, "--http-public")
	}
	for _, seed := range o.Seeds {
		words = append(words, "--join", strings.TrimSpace(seed))
	}
	for _, word := range words {
		if strings.ContainsRune(word, 0) {
			return nil, fmt.Errorf("an option can't contain a NUL byte, as %q does", word)
		}
	}
	return words, nil
}

// findAgent returns an absolute path, because the agent runs in another working directory.
func findAgent(chosen string) (string, error) {
	own, _ := os.Executable()
	places, problem := []string{filepath.Join(filepath.Dir(own), "memberd"), "memberd"}, "there is none beside this program"
	if chosen != "" {
		places, problem = []string{chosen}, fmt.Sprintf("Program is %q, which is no executable file", chosen)
	}
	for _, place := range places {
		// A program that is itself named memberd would start itself without end.
		if path, err := exec.LookPath(place); err == nil && !isSameFile(path, own) {
			return filepath.Abs(path)
		}
	}
	return "", fmt.Errorf("memberd: Join needs the program memberd, but %s (%w). cli/package in memberd's source tree builds it: "+
		"install the Debian package memberd, or unpack the tar file and add its memberd/bin to PATH", problem, exec.ErrNotFound)
}

func isSameFile(path, other string) bool {
	one, err := os.Stat(path)
	two, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && os.SameFile(one, two)
}

// refuseAfterJoin covers what memberctl does: it runs health checks and holds leases, and a program
// that calls Join is deployed without it.
func (c *Cluster) refuseAfterJoin(feature string) error {
	if c.agent == nil {
		return nil
	}
	return fmt.Errorf("%w: %s needs an installed agent: use Connect instead of Join", ErrRefused, feature)
}
