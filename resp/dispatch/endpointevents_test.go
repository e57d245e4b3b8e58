package dispatch_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

// congestedEvictions is a broadcaster whose queue is full after every eviction. It passes on the function that releases the writer.
type congestedEvictions chan func()

func (congestedEvictions) Wants() command.EventClass { return command.EventEvicted }

func (congestedEvictions) Fields(any, string, int, []byte, [][]byte)             {}
func (congestedEvictions) Keyspace(any, command.EventClass, string, int, []byte) {}

func (e congestedEvictions) Congested() func(func()) {
	return func(ready func()) { e <- ready }
}

type evictingRequest struct {
	bystanders int  // clients whose requests run just before it
	postponed  bool // it first waits for the end of a pause
}

// A request evicts before its command runs, when the event loop has so far served another client, or none.
func TestEvictionEventsThrottleTheClientThatEvicts(t *testing.T) {
	for name, request := range map[string]evictingRequest{
		"first request of a loop": {},
		"after other clients":     {bystanders: 4},
		"after a pause":           {bystanders: 4, postponed: true},
	} {
		t.Run(name, func(t *testing.T) {
			for range 20 {
				if request.throttlesItsClient(t) {
					return
				}
			}
			t.Fatal("the writer was never throttled")
		})
	}
}

// throttlesItsClient also returns false if background eviction comes first.
func (e evictingRequest) throttlesItsClient(t *testing.T) bool {
	releases := make(congestedEvictions, 1)
	r := newRigWithEvents(t, nil, nil, nil, releases)
	writer := r.dial()
	if e.postponed {
		r.d.Pause(dispatch.PauseWrites, 1e6)
		writer.send("SET a 1", "SET b 1")
		require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
	}
	for range e.bystanders {
		r.dial().send("EXISTS a").want(":0")
	}
	storeStrings(r.s, "v", 1, 1<<20, store.NoExpire)
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() - 1<<19, Policy: store.AllKeysLRU, Samples: 5, EvictFor: time.Minute})
	if e.postponed {
		r.d.Unpause()
	} else {
		writer.send("SET a 1", "SET b 1")
	}
	writer.want("+OK")

	reader := r.dial().send("EXISTS b")
	reader.read(len(":0\r\n"))
	if len(releases) == 0 || reader.last != ":0\r\n" {
		return false
	}
	(<-releases)()
	writer.want("+OK")
	return true
}
