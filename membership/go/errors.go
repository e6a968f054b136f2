package memberd

import "errors"

// Test for these errors with [errors.Is]. The errors that wrap them say more.
var (
	// ErrNoAgent means that the agent doesn't run, doesn't answer, or isn't open to this user. In
	// the last case, the error also wraps [io/fs.ErrPermission].
	ErrNoAgent = errors.New("memberd: no agent answers")

	// ErrRefused means that the agent or memberctl has refused a request, or the options of [Join].
	ErrRefused = errors.New("memberd: refused")

	// ErrClosed means that the [Cluster] is closed, or that the [Registration] has stopped.
	ErrClosed = errors.New("memberd: closed")

	// ErrNoInstance means that [Service.Pick] has no instance to choose.
	ErrNoInstance = errors.New("memberd: no instance is ready")

	// ErrLeaseEnded is the [context.Cause] with which [Cluster.Lead] ends a leader's term.
	ErrLeaseEnded = errors.New("memberd: the lease ends")
)

// A Problem says why this process's view of the cluster may be stale. [Cluster.Problem] returns it.
type Problem struct {
	// Kind is one of these, or one that a later agent adds:
	//
	//	silent     the agent doesn't answer, or the Cluster is closed
	//	removed    the other members have declared this one dead, and own its keys
	//	doubt      the agent may be partitioned or overloaded
	//	alone      the agent reaches no other member, but there may be some
	//	minority   the agent sees at most half of its cluster
	//	unreached  other members can't reach the agent, so they may remove it
	Kind string
	// Text explains the problem to an operator.
	Text string

	cause error
}

func (p *Problem) Error() string { return p.Text }

// Unwrap returns [ErrClosed], or an error that wraps [ErrNoAgent], if Kind is "silent".
func (p *Problem) Unwrap() error { return p.cause }

func silence(cause error) *Problem { return &Problem{"silent", cause.Error(), cause} }
