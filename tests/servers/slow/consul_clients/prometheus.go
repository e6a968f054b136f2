// Runs the part of Prometheus that finds targets in Consul, and prints the healthy ones of a service.
package main

import (
	"context"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/common/promslog"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"
)

func main() {
	config := consul.DefaultSDConfig
	config.Server = os.Args[2]
	config.Services = []string{os.Args[1]}
	config.RefreshInterval = model.Duration(time.Second)
	metrics := config.NewDiscovererMetrics(prometheus.NewRegistry(), nil)
	discovery, err := consul.NewDiscovery(&config, promslog.NewNopLogger(), metrics)
	if err != nil {
		panic(err)
	}
	groups := make(chan []*targetgroup.Group)
	go discovery.Run(context.Background(), groups)
	for changed := range groups {
		addresses := []string{}
		for _, group := range changed {
			for _, target := range group.Targets {
				if target["__meta_consul_health"] == "passing" {
					addresses = append(addresses, string(target["__address__"]))
				}
			}
		}
		sort.Strings(addresses)
		fmt.Println("ready: " + strings.Join(addresses, " "))
	}
}
