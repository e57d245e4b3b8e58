// Command embedhost runs an embedded cluster in the directory that its argument names, and prints
// the addresses. SIGTERM shuts it down. scripts/write-stored-data.sh compiles it against a release.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/sextantdb/sextant/cluster/node"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	cluster, err := node.StartCluster(context.Background(), node.ClusterOptions{Options: node.Options{Dir: os.Args[1]}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.Join(cluster.Addrs(), " "))
	<-stop
	if err := cluster.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
}
