// Cache is a sharded cache: "cache PORT". Any instance takes PUT and GET /KEY, and forwards the
// request to the key's owner. A key that moves is a miss afterwards, and so is an expired one.
package main

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"memberd.example/memberd"
)

// The expiry limits how long a value is served after the other side of a partition has changed it.
const expiry = 10 * time.Minute

type entry struct {
	value    []byte
	storedAt time.Time
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: cache PORT")
	}
	http.DefaultTransport.(*http.Transport).Proxy = nil // Members reach each other directly, despite HTTP_PROXY.
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	cluster, err := memberd.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	listener, err := net.Listen("tcp", ":"+os.Args[1]) // Listen first: Serve brings keys at once.
	if err != nil {
		log.Fatal(err)
	}
	me, err := cluster.Serve(ctx, "cache", listener.Addr().(*net.TCPAddr).Port, memberd.ServeOptions{})
	if err != nil {
		log.Fatal(err)
	}
	cache := cluster.Service("cache")
	var values sync.Map
	go func() { // A value is stale unless this instance has owned its key all along.
		for before, after := range cache.RingChanges(ctx) {
			for key := range values.Range {
				if !me.Is(before.Owner(key.(string))) || !me.Is(after.Owner(key.(string))) {
					values.Delete(key)
				}
			}
		}
	}()

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.URL.Path[min(1, len(r.URL.Path)):]
		owner := cache.Ring().Owner(key)
		// Forward only once: while a change spreads, two instances may each name the other.
		if owner != nil && !me.Is(owner) && r.Header.Get("Cache-Forwarded") == "" {
			r.Header.Set("Cache-Forwarded", "1")
			httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: owner.Address}).ServeHTTP(w, r)
		} else if r.Method == http.MethodPut {
			value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			values.Store(key, entry{value, time.Now()})
		} else if cached, ok := values.Load(key); ok && time.Since(cached.(entry).storedAt) < expiry {
			w.Write(cached.(entry).value)
		} else {
			http.NotFound(w, r)
		}
	})}
	go server.Serve(listener)

	<-ctx.Done()
	if err := me.Stop(); err != nil { // Other instances get the keys.
		log.Print(err)
	}
	time.Sleep(2 * time.Second) // Go on answering until all members know.
	server.Shutdown(context.Background())
}
