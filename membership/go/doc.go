// Package memberd lets a Go program follow a memberd cluster: its members, the instances of its
// services, and the consistent-hash rings of both. A program can also register as an instance of a
// service, and take part in a leader election.
//
//	cluster, err := memberd.Connect(ctx)
//	defer cluster.Close()
//	me, err := cluster.Serve(ctx, "cache", 7000, memberd.ServeOptions{})
//	owner := cluster.Service("cache").Ring().Owner("user:4711")
//	if me.Is(owner) { ... }
//
// The package talks only to the agent on its own machine, over Unix sockets. It keeps a copy of the
// membership in memory, so a lookup makes no network call, and it follows the agent across
// restarts. [Cluster.Problem] says when the copy may be stale. With [Join] instead of [Connect], the
// program starts an agent of its own, so that none needs to be installed.
//
// Any goroutine may call any method. A [Member], an [Instance] or a [Ring] describes one moment and
// never changes, so ask again for the present state. All callers share these values: don't modify
// them, or their maps and slices.
//
// The package needs Go 1.27 or later, and no cgo. The guide is docs/GO.md in memberd's source tree.
package memberd
