// Examples that the documentation of the package shows.

package memberd_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"memberd.example/memberd"
)

// The examples run beside the agent of a member named ash.
func Example() {
	ctx := context.Background()
	cluster, err := memberd.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	me, err := cluster.Serve(ctx, "cache", 0, memberd.ServeOptions{Weight: 2})
	if err != nil {
		log.Fatal(err)
	}
	defer me.Stop()

	for _, ring := range cluster.Service("cache").RingChanges(ctx) {
		if owner := ring.Owner("user:4711"); me.Is(owner) {
			fmt.Println("user:4711 is kept by this process,", owner)
			break
		}
	}
	// Output: user:4711 is kept by this process, ash/cache/1
}

func ExampleConfig_Connect() {
	config := memberd.Config{RuntimeDir: "/no/such/directory", Timeout: 100 * time.Millisecond}
	_, err := config.Connect(context.Background())
	fmt.Println(errors.Is(err, memberd.ErrNoAgent))
	// Output: true
}

func ExampleCluster_MemberChanges() {
	ctx := context.Background()
	cluster, err := memberd.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	for change := range cluster.MemberChanges(ctx) {
		fmt.Println(change.Member.Name, change.Kind)
		break // Without this, the loop waits for the next change.
	}
	// Output: ash joined
}

func ExampleRing_MovesSince() {
	ctx := context.Background()
	cluster, err := memberd.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	for before, after := range cluster.RingChanges(ctx) {
		for _, move := range after.MovesSince(before) {
			fmt.Printf("%.0f%% of the keys moved from %v to %v\n", 100*move.Share(), move.From, move.To)
		}
		break
	}
	// Output: 100% of the keys moved from <nil> to ash
}

func ExampleService_Pick() {
	cluster, err := memberd.Connect(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	instance, err := cluster.Service("web").Pick()
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("http://" + instance.Address)
	// Output: memberd: no instance is ready in the service web
}

func ExampleCluster_Lead() {
	ctx := context.Background()
	cluster, err := memberd.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	err = cluster.Lead(ctx, "reporter", func(ctx context.Context, token int64) error {
		for ctx.Err() == nil {
			fmt.Println("a report with the fencing token", token)
			select {
			case <-ctx.Done():
			case <-time.After(time.Minute):
			}
		}
		return nil
	})
	log.Print(err)
}
