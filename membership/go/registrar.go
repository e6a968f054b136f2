package memberd

// Keeps a Registration known to the agent, over services.sock: LOCAL_API.md section 6.

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
)

const addressesMax = 8 // The agent ignores more.

// An offer is the request "serve". "set" and "stop" read the fields that they need from it.
type offer struct {
	Op          string            `json:"op"`
	Service     string            `json:"service"`
	Number      int               `json:"number,omitempty"`
	Port        int               `json:"port"`
	Weight      float64           `json:"weight"`
	Hold        float64           `json:"hold"` // seconds
	Tags        map[string]string `json:"tags,omitempty"`
	Check       string            `json:"check,omitempty"`
	Listens     []string          `json:"listens,omitempty"`
	Addresses   []string          `json:"addresses,omitempty"`
	State       Health            `json:"state"`
	Reason      string            `json:"reason"`
	OnlyIfKnown bool              `json:"only_if_known,omitempty"`

	tagsRefusal chan error // leads to the call of SetTags that has given the Tags; has room for one error
}

// check covers the values that can change later, perhaps while no agent is there to refuse them.
func (o *offer) check() error {
	if !(o.Weight >= 0 && o.Weight <= weightMax) {
		return fmt.Errorf("%w: the weight must be from 0 to %d, not %v", ErrRefused, weightMax, o.Weight)
	}
	if o.Hold < 0 || o.Hold > holdMax.Seconds() {
		return fmt.Errorf("%w: the hold must be from 0 to %.0f s, not %v s", ErrRefused, holdMax.Seconds(), o.Hold)
	}
	return nil
}

type reply struct {
	OK     bool   `json:"ok"`
	Error  string `json:"error"`
	Name   string `json:"name"`
	Member string `json:"member"`
	Number int    `json:"number"`
}

// keepRegistered is the goroutine of a Registration. It outlasts Stop, and a Serve that has failed,
// until the agent has confirmed the end: the instance would otherwise own keys that nothing serves.
func (r *Registration) keepRegistered(first *firstContact, predecessors []*Registration) {
	defer r.cluster.registrations.Delete(r)
	defer r.giveUp()
	defer r.finishStop(nil)
	defer first.report(ErrClosed)
	r.cluster.goroutines.Go(r.limitStop)
	for _, predecessor := range predecessors {
		select {
		case <-predecessor.running.Done():
		case <-r.stopping.Done():
		}
	}
	for {
		isStopping, isClosed := r.stopping.Err() != nil, r.cluster.ctx.Err() != nil
		if isStopping && r.identity.Load() == nil {
			return
		}
		err := r.converse(r.running, first)
		if err == nil || isStopping && errors.Is(err, ErrRefused) { // The agent no longer has the instance.
			return
		}
		if !errors.Is(err, ErrRefused) {
			err = noAgent(r.cluster.config.RuntimeDir, err)
		}
		// An attempt follows Stop and Close without a pause: a restarted agent would take this
		// process's end for a crash.
		if !isStopping {
			first.report(err)
			r.noteAnswer(0, err)
			sleep(r.stopping, retryPause())
			continue
		}
		r.finishStop(err)
		if isClosed {
			return
		}
		sleep(r.cluster.ctx, retryPause())
	}
}

// limitStop keeps an agent that hangs from blocking Stop and Close.
func (r *Registration) limitStop() {
	<-r.stopping.Done()
	if sleep(r.running, confirmationTimeout) {
		r.finishStop(noAgent(r.cluster.config.RuntimeDir, os.ErrDeadlineExceeded))
	}
	select {
	case <-r.running.Done():
	case <-r.cluster.ctx.Done():
		sleep(r.running, lastAttemptTimeout)
		r.giveUp()
	}
}

// finishStop lets Stop return. Only its first call counts.
func (r *Registration) finishStop(err error) {
	r.stopOnce.Do(func() {
		r.stopErr = err
		close(r.stopped)
	})
}

// unconfirmedStops returns the registrations that a new one of this service must wait for. It might
// otherwise get the number of one of them, whose stop would then end it.
func (c *Cluster) unconfirmedStops(service string) (found []*Registration) {
	for key, name := range c.registrations.Range {
		if r := key.(*Registration); name == service && r.stopping.Err() != nil {
			found = append(found, r)
		}
	}
	return found
}

// converse registers the instance on a new connection, and sends its changes. It returns nil when
// the agent has confirmed the stop. It waits for an agent that hangs without a limit, because the
// instance of a program in a container ends with its connection.
func (r *Registration) converse(ctx context.Context, first *firstContact) error {
	conn, err := dialServices(ctx, r.cluster.config.RuntimeDir)
	if err != nil {
		return err
	}
	defer conn.close()
	var told offer
	for toldVersion := 0; ; {
		isStopping := r.stopping.Err() != nil
		r.mutex.Lock()
		wanted, version := r.wanted, r.version
		r.mutex.Unlock()
		if version != toldVersion {
			wanted.Op = "set"
			if toldVersion == 0 || wanted.Weight != told.Weight || wanted.Hold != told.Hold || !maps.Equal(wanted.Tags, told.Tags) {
				wanted.Op, wanted.Addresses = "serve", interfaceAddresses(wanted.Port)
				wanted.OnlyIfKnown = isStopping && wanted.Number != 0
			}
			if err := r.send(conn, wanted); r.withdrawRefusedTags(wanted, err) {
				continue
			} else if err != nil {
				return err
			}
			told, toldVersion = wanted, version
			r.noteAnswer(version, nil)
			first.report(nil)
			continue
		}
		if isStopping {
			if err := r.send(conn, offer{Op: "stop", Service: wanted.Service, Number: wanted.Number}); err != nil {
				return err
			}
			r.awaitView(ctx, func(in *Instance) bool { return !in.isRunning() })
			return nil
		}
		select {
		case <-r.wake:
		case <-r.stopping.Done():
		case <-conn.lines:
			return io.EOF
		}
	}
}

func (r *Registration) send(conn *servicesConn, request offer) error {
	answer, err := conn.ask(request)
	if err == nil && request.Op == "serve" {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		r.wanted.Number, r.acceptedTags = answer.Number, request.Tags
		r.identity.Store(&identity{answer.Name, answer.Member})
	}
	return err
}

// withdrawRefusedTags reports whether the agent has refused an offer with new tags, and then goes
// back to the former ones. The agent would otherwise refuse each later change and registration too.
func (r *Registration) withdrawRefusedTags(sent offer, err error) bool {
	if !errors.Is(err, ErrRefused) || sent.tagsRefusal == nil || maps.Equal(sent.Tags, r.acceptedTags) {
		return false
	}
	sent.tagsRefusal <- err // SetTags may have stopped waiting, so the log gets it too.
	r.cluster.config.Logger.Warn("memberd: the instance keeps its former tags", "instance", r.Name(), "reason", err)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.wanted.tagsRefusal == sent.tagsRefusal {
		r.wanted.Tags, r.wanted.tagsRefusal = r.acceptedTags, nil
	}
	return true
}

// noteAnswer records the version that the agent has confirmed, or why it has confirmed none.
func (r *Registration) noteAnswer(version int, problem error) {
	r.mutex.Lock()
	before, wasRegistered := r.problem, r.confirmed > 0
	r.confirmed, r.problem = max(r.confirmed, version), problem
	close(r.changed)
	r.changed = make(chan struct{})
	r.mutex.Unlock()
	log := r.cluster.config.Logger
	switch {
	case !wasRegistered: // Serve reports that.
	case problem == nil && before != nil:
		log.Info("memberd: the instance is registered again", "instance", r.Name())
	case problem != nil && (before == nil || errors.Is(problem, ErrRefused) && !errors.Is(before, ErrRefused)):
		log.Warn("memberd: the instance isn't registered", "instance", r.Name(), "reason", problem)
	}
}

// interfaceAddresses returns the IP addresses of this process's network, if it has a port. An agent
// outside a pod can't see them.
func interfaceAddresses(port int) (found []string) {
	if port == 0 {
		return nil
	}
	addresses, _ := net.InterfaceAddrs() // Without them, the agent announces the member's address.
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() && len(found) < addressesMax {
			found = append(found, network.IP.String())
		}
	}
	return found
}

// A servicesConn exchanges lines of JSON. A goroutine reads them, to notice the agent's end at once.
type servicesConn struct {
	socket *socket
	lines  chan []byte // closed when the connection ends
}

func dialServices(ctx context.Context, dir string) (*servicesConn, error) {
	socket, err := dial(ctx, filepath.Join(dir, "services.sock"))
	if err != nil {
		return nil, err
	}
	conn := &servicesConn{socket, make(chan []byte)}
	go func() {
		defer close(conn.lines)
		for lines := bufio.NewScanner(socket); lines.Scan(); {
			conn.lines <- bytes.Clone(lines.Bytes())
		}
	}()
	return conn, nil
}

func (c *servicesConn) ask(request offer) (answer reply, err error) {
	if err := json.NewEncoder(c.socket).Encode(request); err != nil {
		return answer, err
	}
	line, ok := <-c.lines
	if !ok {
		return answer, io.EOF
	}
	if err := json.Unmarshal(line, &answer); err != nil {
		return answer, fmt.Errorf("the agent has sent a malformed reply: %w", err)
	}
	if !answer.OK {
		return answer, fmt.Errorf("%w: %s %q: %s", ErrRefused, request.Op, request.Service, cmp.Or(answer.Error, "no reason"))
	}
	return answer, nil
}

func (c *servicesConn) close() {
	c.socket.Close()
	for range c.lines {
	}
}
