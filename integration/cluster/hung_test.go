//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A primary whose event loop hangs is replaced like one that was stopped, though its bus
// answers: the watchdog gives the lease up. What waited at it is not acknowledged, and it comes
// back as a replica with its heir's data.
func TestHungDataPath(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", strconv.Itoa(nodeTimeoutMs), "--enable-debug-command", "yes", "--event-loops", "1")
	g.formOurs(1)
	victim := g.Nodes[1]
	heir := g.ReplicaOf(victim)
	probe := ownedKey(t, victim)
	require.Equal(t, "OK", victim.Do("SET", probe, "before"))

	c := dial(victim)
	defer c.Close()
	const hang = 15 * time.Second
	pipe := c.Pipeline()
	pipe.Do(context.Background(), "DEBUG", "SLEEP", hang.Seconds())
	late := pipe.Set(context.Background(), probe, "late", 0)
	c.Options().ReadTimeout = 2 * hang
	answered := make(chan struct{})
	began := time.Now()
	go func() {
		defer close(answered)
		_, _ = pipe.Exec(context.Background())
	}()
	served := probeUntilServed(t, heir, probe, began)
	fmt.Printf("hung: slots served again after %v\n", served.Round(time.Millisecond))
	// On a quiet machine: a quarter of the timeout until it counts as hung, then the timeout.
	assert.Less(t, served, hang, "while it hangs")
	heir.Await("taken for failed", func() bool { // the heir may be elected a little before all agree on it
		return strings.Contains(lineOf(heir.Do("CLUSTER", "NODES"), victim.Addr()), "fail")
	})

	<-answered
	require.Error(t, late.Err(), "executed after the lease had run out")
	assert.True(t, strings.HasPrefix(late.Err().Error(), "MOVED ") || strings.HasPrefix(late.Err().Error(), "CLUSTERDOWN "), late.Err())
	victim.Await("returned as replica of its heir", func() bool {
		return victim.Info("role") == "slave" && victim.Info("master_port") == strconv.Itoa(heir.Port) && victim.Info("master_link_status") == "up"
	})
	assert.Equal(t, "x", heir.Do("GET", probe))
	victim.Await("equal data", func() bool {
		d := heir.Do("DEBUG", "DIGEST")
		return len(d) == 40 && d == victim.Do("DEBUG", "DIGEST")
	})
	victim.Await("taken for alive again", func() bool {
		return !strings.Contains(lineOf(heir.Do("CLUSTER", "NODES"), victim.Addr()), "fail")
	})
	victim.AwaitOutput("Command processing has been stalled")
}
