package dispatch_test

import (
	"testing"
	"time"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

// congestedEvictions is a broadcaster whose queue is full after every eviction. It passes on the function that releases the writer.
type congestedEvictions chan func()

func (congestedEvictions) Wants() command.EventClass { return command.EventEvicted }

func (congestedEvictions) Keyspace(any, command.EventClass, string, int, []byte) {}

func (e congestedEvictions) Congested() func(func()) {
	return func(ready func()) { e <- ready }
}

// A request evicts before its command runs, when the event loop has so far served another client, or none.
func TestEvictionEventsThrottleTheClientThatEvicts(t *testing.T) {
	for name, earlierClients := range map[string]int{"first request of a loop": 0, "after other clients": 4} {
		t.Run(name, func(t *testing.T) {
			for range 20 {
				if checkThrottledEviction(t, earlierClients) {
					return
				}
			}
			t.Fatal("no request was throttled")
		})
	}
}

// checkThrottledEviction returns false if no request was throttled, as when background eviction comes first.
func checkThrottledEviction(t *testing.T, earlierClients int) bool {
	releases := make(congestedEvictions, 1)
	r := newRigWithEvents(t, nil, nil, nil, releases)
	var bystanders []*dialed
	for range earlierClients {
		c := r.dial()
		c.send("EXISTS a").want(":0")
		bystanders = append(bystanders, c)
	}
	writer := r.dial()
	storeStrings(r.s, "v", 1, 1<<20, store.NoExpire)
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() - 1<<19, Policy: store.AllKeysLRU, Samples: 5, EvictFor: time.Minute})

	writer.send("SET a 1", "SET b 1").want("+OK")
	if len(releases) == 0 {
		return false
	}
	for _, c := range bystanders {
		c.send("EXISTS b").want(":0")
	}
	(<-releases)()
	writer.want("+OK")
	return true
}
