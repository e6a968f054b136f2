package memberd

// Keeps the view up to date: LOCAL_API.md section 4.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

const (
	// So many events can wait while a snapshot arrives. The agent itself queues only 256.
	eventsKeptMax = 16_384

	// An agent that sends heartbeats is alive, and may take longer for a large snapshot.
	replyTimeout = 30 * time.Second

	// The agent probes its links to the services that programs use, as long as they remind it.
	useReportInterval = 30 * time.Second

	// Connect asks this often whether the agent is still starting. A yes counts for startingFor.
	infoInterval = 250 * time.Millisecond
	startingFor  = 2 * time.Second
)

var errMissedEvent = errors.New("an event was missed")

// A follower connects to the agent again and again. One goroutine runs it.
type follower struct {
	view    *view
	first   *firstContact
	dir     string // if empty, each attempt looks for the agent, until one has answered
	hasView bool
}

func (f *follower) run(ctx context.Context) {
	for {
		dir := cmp.Or(f.dir, findRuntimeDir())
		f.view.absences.noteAwake(time.Now())
		err := f.follow(ctx, dir)
		if ctx.Err() != nil {
			return
		}
		if f.hasView {
			f.view.setProblem(silence(noAgent(dir, err)))
		} else {
			f.first.report(noAgent(dir, err))
		}
		if !sleep(ctx, retryPause()) {
			return
		}
	}
}

// A session is one pair of connections to the agent.
type session struct {
	view       *view
	control    *zmtpConn
	requestID  uint64
	reportedAt map[string]time.Time // when the agent last heard that a service is used
}

// follow runs a session, and returns why it has ended.
func (f *follower) follow(ctx context.Context, dir string) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	events, err := dialZMTP(ctx, dir, "events.sock", "SUB")
	if err != nil {
		return err
	}
	defer events.Close()
	if err := events.send([]byte{1}); err != nil { // subscribes to everything
		return err
	}
	control, err := dialZMTP(ctx, dir, "control.sock", "DEALER")
	if err != nil {
		return err
	}
	defer control.Close()

	messages := make(chan []byte, eventsKeptMax)
	go func() {
		defer close(messages)
		for {
			message, err := events.receive(silenceMax)
			if err != nil {
				end(err)
				return
			}
			messages <- message
		}
	}()
	s := &session{view: f.view, control: control}
	for !f.hasView && s.isAgentStarting() {
		f.first.report(fmt.Errorf("%w in %s: it is still starting", ErrNoAgent, dir))
		nudge(f.first.starting)
		sleep(ctx, infoInterval)
	}
	for err = errMissedEvent; err == errMissedEvent; {
		if err = s.takeSnapshot(); err == nil {
			if !f.hasView {
				f.hasView, f.dir = true, dir
				f.first.report(nil)
			}
			err = s.takeEvents(messages)
		}
		if err == errMissedEvent {
			sleep(ctx, retryPause())
		}
	}
	end(err) // The first cause counts: if the events have ended, that has also closed `control`.
	for range messages {
	}
	return context.Cause(ctx)
}

// request passes each page of the reply to takePage. A refusal wraps ErrRefused.
func (s *session) request(op string, arguments map[string]any, takePage func([]byte) error) error {
	s.requestID++
	message, err := msgpack.Marshal([]any{apiVersion, s.requestID, op, arguments})
	if err == nil {
		err = s.control.send(message)
	}
	for status := "more"; err == nil && status == "more"; {
		var id uint64
		var payload msgpack.RawMessage
		if message, err = s.control.receive(replyTimeout); err != nil {
			return err
		}
		if err = decodeMessage(message, &id, &status, &payload); err != nil {
			return err
		}
		if id != s.requestID { // An earlier request has timed out.
			status = "more"
			continue
		}
		if status != "ok" && status != "more" {
			var refusal struct {
				Message string `msgpack:"message"`
			}
			err = msgpack.Unmarshal(payload, &refusal)
			return errors.Join(fmt.Errorf("%w: %s: %s", ErrRefused, op, refusal.Message), err)
		}
		err = takePage(payload)
	}
	return err
}

// isAgentStarting reports whether the agent would hold back a snapshot.
func (s *session) isAgentStarting() bool {
	var info struct {
		InitialSync string `msgpack:"initial_sync"`
	}
	err := s.request("info", map[string]any{}, func(page []byte) error { return msgpack.Unmarshal(page, &info) })
	return err == nil && info.InitialSync == "pending"
}

func (s *session) takeSnapshot() error {
	var snapshot snapshotDocument
	err := s.request("snapshot", map[string]any{}, func(page []byte) error {
		earlier := snapshot.Members
		snapshot = snapshotDocument{}
		err := msgpack.Unmarshal(page, &snapshot)
		snapshot.Members = append(earlier, snapshot.Members...)
		return err
	})
	if err == nil {
		s.view.replace(time.Now(), &snapshot)
		s.view.absences.awakeAt = time.Now() // The wait for the snapshot was no pause.
	}
	return err
}

// takeEvents returns errMissedEvent if the view needs a new snapshot, and nil when the events end.
func (s *session) takeEvents(messages <-chan []byte) error {
	for message := range messages {
		s.view.absences.noteAwake(time.Now())
		var name string
		if err := decodeMessage(message, &name); err != nil {
			return err
		}
		if name != "event" && name != "heartbeat" {
			continue
		}
		var epoch, seq uint64
		var event eventDocument
		err := decodeMessage(message, &name, &epoch, &seq, &event)
		if err == nil && epoch == s.view.epoch {
			s.view.noteHeard(time.Now())
		}
		switch {
		case err != nil:
		case epoch != s.view.epoch:
			err = errors.New("the agent has restarted")
		case name == "event" && seq == s.view.seq+1:
			if err = s.takeEvent(event); err == nil {
				s.view.seq++
			}
		case seq > s.view.seq:
			err = errMissedEvent
		case name == "heartbeat":
			s.view.dropMissing(time.Now())
			s.reportUse()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *session) takeEvent(event eventDocument) error {
	eventType, err := event.eventType()
	if err != nil {
		return err
	}
	switch eventType {
	case "problem":
		var body problemDocument
		if err := msgpack.Unmarshal(event, &body); err != nil {
			return err
		}
		s.view.setProblem(body.problem())
	case "alive", "suspect", "dead", "left", "updated", "service", "link", "forgotten":
		var body struct {
			Member memberDocument `msgpack:"member"`
		}
		if err := msgpack.Unmarshal(event, &body); err != nil {
			return err
		}
		var member *Member
		if eventType != "forgotten" {
			member = body.Member.member()
		}
		s.view.update(time.Now(), map[string]*Member{body.Member.Name: member})
	}
	return nil
}

// reportUse tells the agent which services this program uses, so that Pick can avoid broken links.
// A failure doesn't end the session, because the last events of an agent may still be waiting.
func (s *session) reportUse() {
	before := s.reportedAt
	s.reportedAt = map[string]time.Time{}
	for _, service := range s.view.followedServices() {
		if s.reportedAt[service.name] = before[service.name]; time.Since(before[service.name]) < useReportInterval {
			continue
		}
		s.reportedAt[service.name] = time.Now()
		err := s.request("answers", map[string]any{"service": service.name, "answers": []any{}}, func([]byte) error { return nil })
		if err != nil && !errors.Is(err, ErrRefused) { // The agent refuses a name that no service can have.
			return
		}
	}
}
