//go:build integration

package apps

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var selectedEvents = flag.String("defaults.events", "crash", "a regular expression for the events of TestDefaultClientSettings")

// events happen to the primary of the producers' lists. They return when it stopped running requests, or the zero time if it did not fail.
var events = map[string]func(c *cluster, primary, replica *proc.Node) (failed time.Time){
	"crash": func(c *cluster, primary, replica *proc.Node) time.Time {
		c.Kill(primary)
		defer replica.AwaitInfo("role", "master")
		return time.Now()
	},
	"freeze": func(c *cluster, primary, replica *proc.Node) time.Time {
		primary.Freeze()
		frozen := time.Now()
		replica.AwaitInfo("role", "master")
		primary.Signal(syscall.SIGCONT)
		c.AwaitReplicating(primary, replica)
		return frozen
	},
	"handover": func(c *cluster, primary, replica *proc.Node) time.Time {
		c.Failover(primary, replica)
		return time.Time{}
	},
	"async handover": func(c *cluster, primary, replica *proc.Node) time.Time {
		c.endpoint.Must("CONFIG", "SET", "cluster-consistency", "async")
		primary.AwaitReply("[cluster-consistency async]", "CONFIG", "GET", "cluster-consistency")
		c.Failover(primary, replica)
		return time.Time{}
	},
	"reshard": func(c *cluster, _, _ *proc.Node) time.Time {
		c.reshard("b")
		return time.Time{}
	},
}

// library runs a producer for each of its lists, with no option but the address. A producer appends the numbers from 0, one at a time,
// and prints "LIST NUMBER START-MS ok|error" for each.
type library struct {
	name  string
	lists []string
	out   *proc.Output
}

func newLibrary(name string) *library {
	l := &library{name: name, out: new(proc.Output)}
	for i := range 10 {
		l.lists = append(l.lists, fmt.Sprint("{b}", name, i))
	}
	return l
}

func startGoRedis(t *testing.T, endpoint *proc.Node) *library {
	l, client := newLibrary("go-redis"), redis.NewClient(&redis.Options{Addr: endpoint.Addr()})
	var producers sync.WaitGroup
	for _, list := range l.lists {
		producers.Go(func() {
			for job := 0; t.Context().Err() == nil; job++ {
				began, outcome := time.Now().UnixMilli(), "ok"
				if err := client.RPush(t.Context(), list, job).Err(); err != nil {
					outcome = "error"
				}
				fmt.Fprintln(l.out, list, job, began, outcome)
				time.Sleep(50 * time.Millisecond) // the pace of the application
			}
		})
	}
	t.Cleanup(func() {
		assert.NoError(t, client.Close())
		producers.Wait()
	})
	return l
}

func startScript(t *testing.T, endpoint *proc.Node, name, interpreter, extension string) *library {
	l := newLibrary(name)
	p := proc.Prepare(t, append([]string{interpreter, "testdata/" + name + "_defaults" + extension, strconv.Itoa(endpoint.Port)}, l.lists...)...)
	p.Start()
	l.out = p.Out
	return l
}

type push struct {
	began time.Time
	ok    bool
}

// pushes returns the finished calls of a producer, by number.
func (l *library) pushes(list string) (all []push) {
	for line := range strings.Lines(l.out.String()) {
		if words := strings.Fields(line); len(words) == 4 && words[0] == list && strings.HasSuffix(line, "\n") {
			ms, _ := strconv.ParseInt(words[2], 10, 64)
			all = append(all, push{time.UnixMilli(ms), words[3] == "ok"})
		}
	}
	return all
}

func (l *library) awaitProgress(t *testing.T) {
	since := time.Now().Add(200 * time.Millisecond) // beyond the endpoint's delay between attempts
	for _, list := range l.lists {
		proc.Await(t, list+" grows", func() bool {
			return slices.ContainsFunc(l.pushes(list), func(p push) bool { return p.ok && p.began.After(since) })
		})
	}
}

func (l *library) judge(t *testing.T, endpoint *proc.Node, failed time.Time) {
	var writes, lost, repeated, reordered, errs int
	for _, list := range l.lists {
		pushes, copies, newest := l.pushes(list), map[int]int{}, 0
		for _, text := range endpoint.MustReply("LRANGE", list, 0, -1).Texts() {
			job, err := strconv.Atoi(text)
			require.NoError(t, err)
			if job < newest {
				reordered++
			}
			newest = max(newest, job)
			copies[job]++
		}
		writes += len(pushes)
		for job, p := range pushes {
			if !p.ok {
				errs++
			} else if copies[job] == 0 {
				lost++
			}
			allowed := 1
			if p.began.Before(failed) { // the first attempt may have reached the old primary
				allowed = 2
			}
			repeated += max(copies[job]-1, 0)
			assert.LessOrEqual(t, copies[job], allowed, "copies of job %d in %s", job, list)
		}
	}
	t.Logf("%s, %s: %d writes, %d lost, %d repeated, %d reordered, %d errors", t.Name(), l.name, writes, lost, repeated, reordered, errs)
	assert.Zero(t, lost, "writes that %s lost", l.name)
	assert.Zero(t, reordered, "writes that %s reordered", l.name)
	if failed.IsZero() {
		assert.Zero(t, errs, "errors of %s", l.name)
	}
}

// TestDefaultClientSettings uses the default settings of the server too, and an entry node that keeps running.
func TestDefaultClientSettings(t *testing.T) {
	for _, argv := range [][]string{{"redis-python", "-c", "import redis"}, {"node", "-e", `require.resolve("ioredis")`}} {
		if err := exec.Command(argv[0], argv[1:]...).Run(); err != nil {
			t.Skipf("%v: %v; scripts/soak.sh clients installs it", argv, err)
		}
	}
	for name, happen := range events {
		if !regexp.MustCompile(*selectedEvents).MatchString(name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cluster{replicas: 1, Cluster: proc.NewCluster(t)}
			c.endpoint = proc.NewNodeAt(t, proc.FreePort(t))
			primary := c.NewNode().Start()
			c.NewNode("--cluster-endpoint-port", strconv.Itoa(c.endpoint.Port)).Start()
			c.StartNodes(4)
			c.Create(c.replicas)
			c.awaitInSync()
			require.Equal(t, "[cluster-node-timeout 15000]", primary.Do("CONFIG", "GET", "cluster-node-timeout"))
			libraries := []*library{
				startGoRedis(t, c.endpoint),
				startScript(t, c.endpoint, "redis-py", "redis-python", ".py"),
				startScript(t, c.endpoint, "ioredis", "node", ".cjs"),
			}
			for _, l := range libraries {
				l.awaitProgress(t)
			}
			failed := happen(c, primary, c.ReplicaOf(primary))
			for _, l := range libraries {
				l.awaitProgress(t)
				l.judge(t, c.endpoint, failed)
			}
		})
	}
}
