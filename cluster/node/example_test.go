package node_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node"
)

func ExampleStartNode() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	server, err := node.StartNode(ctx, node.Options{
		Config: "maxmemory 64mb",
		Logger: zap.NewNop(), // your application's logger
	})
	if err != nil {
		log.Fatal(err)
	}

	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	fmt.Println(client.Incr(ctx, "visits").Result())

	if err := errors.Join(client.Close(), server.Shutdown(ctx)); err != nil {
		log.Fatal(err)
	}
	// Output: 1 <nil>
}

func ExampleStartCluster() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	cluster, err := node.StartCluster(ctx, node.ClusterOptions{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(cluster.Addrs()), "nodes")

	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	fmt.Println(client.Set(ctx, "greeting", "hello", 0).Result())

	if err := errors.Join(client.Close(), cluster.Shutdown(ctx)); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 6 nodes
	// OK <nil>
}
