// Package grpcresolver resolves the gRPC target "memberd:///SERVICE" to the ready instances of that
// service. It is a module of its own, so that the module memberd doesn't depend on gRPC.
package grpcresolver

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc/resolver"

	"memberd.example/memberd"
)

// New returns a resolver for grpc.WithResolvers. While a service has no ready instance, its calls
// fail at once with the code Unavailable, unless they have the option grpc.WaitForReady.
func New(cluster *memberd.Cluster) resolver.Builder { return builder{cluster} }

type builder struct{ cluster *memberd.Cluster }

func (builder) Scheme() string { return "memberd" }

func (b builder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	if target.Endpoint() == "" || target.URL.Host != "" {
		return nil, fmt.Errorf("the target must be memberd:///SERVICE, with three slashes, not %s", &target.URL)
	}
	service := b.cluster.Service(target.Endpoint())
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{cancel: cancel, wake: make(chan struct{}, 1)}
	w.goroutines.Go(func() {
		for range service.InstanceChanges(ctx) {
			w.ResolveNow(resolver.ResolveNowOptions{})
		}
	})
	w.goroutines.Go(func() { w.publish(ctx, service, conn) })
	return w, nil
}

type watcher struct {
	cancel     context.CancelFunc
	wake       chan struct{} // A burst of changes becomes one update.
	goroutines sync.WaitGroup
}

// publish doesn't wait for the first change: an empty service has none, and gRPC blocks all calls
// until it has a list. It sends no list twice, because gRPC answers an empty one with ResolveNow.
func (w *watcher) publish(ctx context.Context, service *memberd.Service, conn resolver.ClientConn) {
	var published []resolver.Address
	for isFirst := true; ctx.Err() == nil; isFirst = false {
		if addresses := addressesOf(service); isFirst || !slices.EqualFunc(addresses, published, resolver.Address.Equal) {
			published = addresses
			conn.UpdateState(resolver.State{Addresses: slices.Clone(addresses)})
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
		}
	}
}

func (w *watcher) ResolveNow(resolver.ResolveNowOptions) {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *watcher) Close() {
	w.cancel()
	w.goroutines.Wait()
}

// addressesOf avoids instances that are suspect, ejected or unreachable, as long as there are others.
func addressesOf(service *memberd.Service) []resolver.Address {
	var good, doubtful []resolver.Address
	for _, in := range service.Instances() {
		switch {
		case in.State != memberd.Ready || in.Address == "" || in.ConfiguredWeight == 0:
		case in.Suspect || in.Ejected || in.BrokenLink:
			doubtful = append(doubtful, resolver.Address{Addr: in.Address})
		default:
			good = append(good, resolver.Address{Addr: in.Address})
		}
	}
	if len(good) == 0 {
		return doubtful
	}
	return good
}
