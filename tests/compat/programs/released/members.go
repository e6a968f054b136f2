// Members prints who joins, dies or leaves, and which of 30 keys move.
package main

import (
	"context"
	"fmt"
	"log"

	"memberd.example/memberd"
)

func main() {
	cluster, err := memberd.Connect(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for change := range cluster.Changes(context.Background()) {
		if change.Transition() != "" {
			fmt.Println(change.Member, "is", change.Transition())
		}
		for number := range 30 {
			key := fmt.Sprint("user:", number)
			if move, ok := change.MoveOf(key); ok && move.From != nil {
				fmt.Println(" ", key, "moves from", move.From, "to", move.To)
			}
		}
	}
}
