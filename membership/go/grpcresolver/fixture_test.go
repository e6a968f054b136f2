// The fixture of docs/GO.md.

package grpcresolver_test

import (
	"context"
	"net"
	"testing"

	"memberd.example/memberd"
)

func startCluster(t *testing.T) *memberd.Cluster {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	cluster, err := memberd.Join(context.Background(), "test", memberd.JoinOptions{Listen: free.Addr().String(), Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cluster.Close() })
	return cluster
}
