// Runs Traefik's own provider for Consul's catalog, and prints where Traefik would send the requests for a service.
package main

import (
	"context"
	"fmt"
	"os"
	"sort"
	"strings"

	"github.com/traefik/traefik/v3/pkg/config/dynamic"
	"github.com/traefik/traefik/v3/pkg/provider/consulcatalog"
	"github.com/traefik/traefik/v3/pkg/safe"
)

func main() {
	builder := consulcatalog.ProviderBuilder{}
	builder.SetDefaults()
	builder.Endpoint.Address = os.Args[2]
	builder.Watch = true
	provider := builder.BuildProviders()[0]
	messages := make(chan dynamic.Message)
	if err := provider.Init(); err != nil {
		panic(err)
	}
	if err := provider.Provide(messages, safe.NewPool(context.Background())); err != nil {
		panic(err)
	}
	for message := range messages {
		servers := []string{}
		if service, ok := message.Configuration.HTTP.Services[os.Args[1]]; ok {
			for _, server := range service.LoadBalancer.Servers {
				servers = append(servers, strings.TrimPrefix(server.URL, "http://"))
			}
		}
		sort.Strings(servers)
		fmt.Println("ready: " + strings.Join(servers, " "))
		for _, router := range message.Configuration.HTTP.Routers {
			fmt.Println("rule: " + router.Rule)
		}
	}
}
