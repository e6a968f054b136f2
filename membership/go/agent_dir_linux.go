package memberd

// The runtime directory of a private agent. Its name follows from the cluster and the address, so a
// program that was killed finds it again at its next start. Two of its files are this module's:
//
//	lifeline  A FIFO that the program holds open for writing. The kernel closes it however the
//	          program ends, and the agent then leaves the cluster.
//	claim     The program locks it, and the agent inherits that lock. So it is free once both have ended.
//
// Invariant: only the holder of the claim writes to the lifeline. So a program never joins through
// an agent that is leaving, and doesn't find its port still in use by that agent.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A program that was killed may hold its lifeline for this long.
const exitTimeout = time.Second

var errClaimed = errors.New("another process uses the agent's directory")

type agentDir struct {
	path           string
	lock, lifeline *os.File // nil without the claim
}

// claimAgentDir takes the first place that works. A container with a read-only root can still write
// to /dev/shm.
func claimAgentDir(ctx context.Context, cluster, listen string) (*agentDir, error) {
	network, _ := os.Readlink("/proc/self/ns/net") // Containers may share /tmp, and yet each have this address.
	name := fmt.Sprintf("memberd-%d-go-%016x", os.Geteuid(), KeyHash(fmt.Sprintln(cluster, listen, network)))
	var reasons []string
	for _, base := range slices.Compact([]string{os.TempDir(), "/tmp", "/dev/shm"}) {
		path, err := filepath.Abs(filepath.Join(base, name))
		dir := &agentDir{path: path}
		if err == nil {
			err = dir.awaitClaim(ctx, listen)
		}
		switch {
		case err == nil:
			return dir, nil
		case errors.Is(err, ErrRefused) || ctx.Err() != nil:
			return nil, cmp.Or(ctx.Err(), err)
		}
		reasons = append(reasons, err.Error())
	}
	return nil, fmt.Errorf("%w: the agent has no directory for its sockets; set TMPDIR to a writable one (%s)",
		ErrRefused, strings.Join(reasons, "; "))
}

// awaitClaim waits while the agent of an earlier program is leaving.
func (d *agentDir) awaitClaim(ctx context.Context, listen string) error {
	for began := time.Now(); ; {
		switch err := d.claim(); {
		case err != errClaimed:
			return err
		case time.Since(began) > exitTimeout && hasWriter(d.path+"/lifeline"):
			return fmt.Errorf("%w: %s is in use by another call of Join: give each its own port in Listen", ErrRefused, listen)
		case time.Since(began) > agentStartTimeout:
			return fmt.Errorf("%w: another process has blocked %s for %v: is the agent of an earlier program frozen?",
				ErrRefused, d.path, agentStartTimeout)
		case !sleep(ctx, joinPollInterval):
			return ctx.Err()
		}
	}
}

// claim makes the directory, locks it and opens the lifeline, unless all that still holds.
func (d *agentDir) claim() (err error) {
	if isInPlace(d.lock) && isInPlace(d.lifeline) {
		return nil
	}
	d.release()
	if err := makePrivateDir(d.path); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			d.release()
		}
	}()
	if d.lock, err = os.OpenFile(d.path+"/claim", os.O_RDWR|os.O_CREATE, 0o600); err == nil {
		err = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	// The last two mean that the earlier holder has just removed the directory.
	if err == syscall.EWOULDBLOCK || errors.Is(err, fs.ErrNotExist) || err == nil && !isInPlace(d.lock) {
		return errClaimed
	} else if err != nil {
		return fmt.Errorf("locking %s: %w", d.path, err)
	}
	if err := syscall.Mkfifo(d.path+"/lifeline", 0o600); err != nil && err != syscall.EEXIST {
		return fmt.Errorf("making a FIFO in %s: %w", d.path, err)
	}
	d.lifeline, err = os.OpenFile(d.path+"/lifeline", os.O_RDWR, 0)
	return err
}

// attach gives the agent this directory, and makes it leave when its command's context ends. In a
// session of its own, it gets no Ctrl-C before the program has stopped its instances.
func (d *agentDir) attach(agent *exec.Cmd) {
	agent.Args = append(agent.Args, "--runtime-dir", d.path, "--lifeline", d.lifeline.Name())
	agent.Stdin, agent.Cancel, agent.SysProcAttr = d.lock, d.lifeline.Close, &syscall.SysProcAttr{Setsid: true}
}

// touch keeps the files from a cleaner of /tmp that deletes by age.
func (d *agentDir) touch() {
	filepath.WalkDir(d.path, func(path string, _ fs.DirEntry, _ error) error {
		os.Chtimes(path, time.Now(), time.Now())
		return nil
	})
}

// remove renames the directory first, because a waiting program makes it again at once.
func (d *agentDir) remove() {
	if aside := fmt.Sprintf("%s.%x", d.path, rand.Uint64()); isInPlace(d.lock) && os.Rename(d.path, aside) == nil {
		os.RemoveAll(aside)
	}
	d.release()
}

func (d *agentDir) release() {
	d.lifeline.Close()
	d.lock.Close()
	d.lock, d.lifeline = nil, nil
}

// makePrivateDir fails if another user has made the directory first, or a link of its name.
func makePrivateDir(path string) error {
	if len(path+"/services.sock") > socketPathBytesMax {
		return fmt.Errorf("%s is too long for a Unix socket", path)
	}
	if err := os.Mkdir(path, 0o700); !errors.Is(err, fs.ErrExist) {
		return err
	}
	found, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return errClaimed // The earlier holder has just removed it.
	}
	if err == nil && (!found.IsDir() || found.Mode()&0o077 != 0 || int(found.Sys().(*syscall.Stat_t).Uid) != os.Geteuid()) {
		return fmt.Errorf("%s isn't a directory that only this user can use", path)
	}
	return err
}

// isInPlace reports whether the file, which may be nil, is open and still has its path.
func isInPlace(file *os.File) bool {
	opened, err := file.Stat()
	if err != nil {
		return false
	}
	named, err := os.Lstat(file.Name())
	return err == nil && os.SameFile(opened, named)
}

func hasWriter(fifo string) bool {
	fd, err := syscall.Open(fifo, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	_, err = syscall.Read(fd, make([]byte, 1))
	return err == syscall.EAGAIN
}
