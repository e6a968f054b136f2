// Printowners is the Go twin of tests/ring/programs/print_owners.cpp, which describes its output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"memberd.example/memberd"
)

func main() {
	cluster, err := memberd.Connect(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var line strings.Builder
		for key := range strings.FieldsSeq(lines.Text()) {
			describe(&line, cluster.Ring(), key)
			describe(&line, cluster.Service(os.Args[1]).Ring(), key)
		}
		fmt.Println(line.String())
	}
}

func describe[T any](line *strings.Builder, ring *memberd.Ring[T], key string) {
	if owner := ring.Owner(key); owner != nil {
		fmt.Fprint(line, owner)
	}
	line.WriteString(":")
	for _, replica := range ring.Owners(key, 3) {
		fmt.Fprint(line, replica, ",")
	}
	line.WriteString(" ")
}
