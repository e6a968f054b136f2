// Join is a sharded read-through cache that needs no installed agent: "join -port PORT SEED...".
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"memberd.example/memberd"
)

func main() {
	port := flag.Int("port", 7000, "for HTTP; members gossip on this port + 1000")
	flag.Parse()
	http.DefaultTransport.(*http.Transport).Proxy = nil // Members reach each other directly, despite HTTP_PROXY.
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	cluster := must(memberd.Join(ctx, "shop", memberd.JoinOptions{Seeds: flag.Args(), Keys: "keys", Listen: fmt.Sprint(":", *port+1000)}))
	defer cluster.Close()
	listener := must(net.Listen("tcp", fmt.Sprint(":", *port)))
	me := must(cluster.Serve(ctx, "cache", *port, memberd.ServeOptions{}))

	var values sync.Map
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		owner := cluster.Service("cache").Ring().Owner(r.URL.Path)
		if owner != nil && !me.Is(owner) && r.Header.Get("Cache-Forwarded") == "" {
			r.Header.Set("Cache-Forwarded", "1")
			httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: owner.Address}).ServeHTTP(w, r)
			return
		}
		value, _ := values.LoadOrStore(r.URL.Path, time.Now())
		fmt.Fprintln(w, me.Name(), "has cached this since", value)
	}))

	<-ctx.Done()
	me.Stop()
	time.Sleep(2 * time.Second) // Go on answering until all members know.
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
