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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	defaultListen = ":7748"
	nameBytesMax  = 64
	installAdvice = "install the Debian package memberd, or unpack the tar file and add its memberd/bin to PATH"

	defaultPhiThreshold = 8

	agentStartTimeout = 30 * time.Second
	seedTimeout       = 3 * time.Second
	joinPollInterval  = 20 * time.Millisecond
)

// JoinOptions are the settings of the agent that [Join] starts. It needs Keys or Insecure.
type JoinOptions struct {
	// Seeds are members, as "HOST:PORT". A host name may have many addresses, and this member's own
	// may be among them. Without seeds, the member starts a new cluster. A seed without a port
	// gets that of Listen, unless that is 0. A string may have several seeds, separated by commas.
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
	// Each process of a machine needs a port of its own. With port 0 the system chooses one,
	// which the Address of [Cluster.LocalMember] then has, also after a restart of the agent.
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
// [Cluster.Lead] needs an installed agent, and is refused. The Check of [ServeOptions] needs the
// program memberctl, beside memberd or on the PATH.
func Join(ctx context.Context, cluster string, options JoinOptions) (*Cluster, error) {
	return JoinWithTags(ctx, cluster, options, nil)
}

// JoinWithTags is [Join] for a [Member] with tags, such as the port of its program. They are part of
// the request to join, so the seed never lists this member without them.
func JoinWithTags(ctx context.Context, cluster string, options JoinOptions, tags map[string]string) (*Cluster, error) {
	return JoinWith(ctx, cluster, options, WithTags(tags))
}

// A JoinSetting is a setting of [JoinWith].
type JoinSetting func(*joinSettings)

type joinSettings struct {
	tags         map[string]string
	phiThreshold float64
}

// WithTags sets the member's tags, as [JoinWithTags] does.
func WithTags(tags map[string]string) JoinSetting {
	return func(s *joinSettings) { s.tags = tags }
}

// WithPhiThreshold sets phi_threshold, from 8, the default, to 32. A higher one tolerates longer
// pauses of other members, but delays deaths. All members of a cluster need the same.
func WithPhiThreshold(threshold float64) JoinSetting {
	return func(s *joinSettings) { s.phiThreshold = threshold }
}

// JoinWith is [Join] with further settings.
func JoinWith(ctx context.Context, cluster string, options JoinOptions, settings ...JoinSetting) (_ *Cluster, err error) {
	chosen := joinSettings{phiThreshold: defaultPhiThreshold}
	for _, set := range settings {
		set(&chosen)
	}
	options.Listen, options.Logger = cmp.Or(options.Listen, defaultListen), cmp.Or(options.Logger, slog.Default())
	reserved, err := options.completePorts()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			reserved.Close()
		}
	}()
	arguments, err := options.arguments(cluster, chosen.tags)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	arguments = append(arguments, fmt.Sprint("--phi-threshold=", chosen.phiThreshold))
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
	agent := startPrivateAgent(program, arguments, dir, reserved, options.Logger, fail)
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

// completePorts gives Listen and each seed a port. For port 0 it returns the socket that reserves
// the chosen one, and otherwise nil.
func (o *JoinOptions) completePorts() (reserved *os.File, err error) {
	host, port, _ := net.SplitHostPort(o.Listen)
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("%w: the option Listen needs ADDRESS:PORT, not %q", ErrRefused, o.Listen)
	}
	o.Seeds = splitSeeds(o.Seeds)
	for i, seed := range o.Seeds {
		if strings.Contains(seed, ":") && net.ParseIP(seed) != nil && !mayEndWithPort.MatchString(seed) {
			seed = "[" + seed + "]"
		}
		if isOnlyHost(seed) {
			if number == 0 {
				return nil, fmt.Errorf("%w: the seed %q needs a port, because Listen has port 0", ErrRefused, seed)
			}
			seed += ":" + port
		}
		o.Seeds[i] = seed
	}
	if number != 0 {
		return nil, nil
	}
	reserved, chosen, err := reservePort()
	o.Listen = net.JoinHostPort(host, strconv.Itoa(chosen))
	return reserved, err
}

// mayEndWithPort matches an IPv6 address such as fd00::7:7748, which the agent refuses as ambiguous.
var mayEndWithPort = regexp.MustCompile(`::.*:774[78]$`)

// splitSeeds returns a new slice, in which "ash, birch" is two seeds. A text without any seed, as
// from a variable that isn't set, stays for the agent to refuse.
func splitSeeds(texts []string) (seeds []string) {
	for _, text := range texts {
		before := len(seeds)
		for seed := range strings.SplitSeq(text, ",") {
			if seed = strings.TrimSpace(seed); seed != "" {
				seeds = append(seeds, seed)
			}
		}
		if len(seeds) == before {
			seeds = append(seeds, strings.TrimSpace(text))
		}
	}
	return seeds
}

// isOnlyHost is true for "ash", "10.0.0.1" and "[2001:db8::1]". A mere number is a port that lacks its host.
func isOnlyHost(seed string) bool {
	return strings.HasPrefix(seed, "[") && strings.HasSuffix(seed, "]") ||
		!strings.HasPrefix(seed, "-") && !strings.ContainsAny(seed, ":, ") && strings.Trim(seed, "0123456789") != ""
}

// isLoopback is true if only this machine can reach "HOST:PORT". It is false for a host name that
// has no address yet.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	if host == "localhost" {
		return true
	}
	found, err := net.LookupIP(host)
	return err == nil && !slices.ContainsFunc(found, func(ip net.IP) bool { return !ip.IsLoopback() })
}

// arguments checks only what the agent can't. The agent refuses all else that is wrong.
func (o JoinOptions) arguments(cluster string, tags map[string]string) (words []string, err error) {
	_, port, _ := net.SplitHostPort(o.Listen)
	switch {
	case cluster == "":
		return nil, errors.New("the cluster needs a name: it keeps two clusters apart when one gets an address that the other has used")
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
	// The flag also lifts the agent's guard against DNS rebinding, which a loopback port needs.
	if o.HTTP != "" && !isLoopback(o.HTTP) {
		words = append(words, "--http-public")
	}
	for _, seed := range o.Seeds {
		words = append(words, "--join", seed)
	}
	for name, value := range tags {
		if name == "" || strings.Contains(name, "=") {
			return nil, fmt.Errorf("the name of the tag %q can't be empty or contain \"=\"", name)
		}
		words = append(words, "--tag="+name+"="+value)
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
	return "", fmt.Errorf("memberd: Join needs the program memberd, but %s (%w). cli/package in memberd's source tree builds it: %s",
		problem, exec.ErrNotFound, installAdvice)
}

func isSameFile(path, other string) bool {
	one, err := os.Stat(path)
	two, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && os.SameFile(one, two)
}

// checkRefusal says why this agent can't run health checks, or is nil. It looks for memberctl where
// the agent does: beside its file, and on the PATH, from its working directory "/".
func checkRefusal(agent string) error {
	file, _ := filepath.EvalSymlinks(agent)
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), filepath.Dir(file)) {
		if _, err := exec.LookPath(filepath.Join("/", dir, "memberctl")); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%w: Check needs the program memberctl, but Join has found none beside %s or on the PATH: %s",
		ErrRefused, file, installAdvice)
}
