// Follows a service with the API module of HashiCorp, and prints its addresses.
package main

import (
	"fmt"
	"os"
	"sort"
	"strings"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

func main() {
	plan, err := watch.Parse(map[string]interface{}{"type": "service", "service": os.Args[1], "passingonly": true})
	if err != nil {
		panic(err)
	}
	plan.Handler = func(_ uint64, data interface{}) {
		addresses := []string{}
		for _, entry := range data.([]*api.ServiceEntry) {
			addresses = append(addresses, fmt.Sprintf("%s:%d", entry.Service.Address, entry.Service.Port))
		}
		sort.Strings(addresses)
		fmt.Println("ready: " + strings.Join(addresses, " "))
	}
	panic(plan.Run(os.Args[2]))
}
