//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// bank moves money between accounts on all shards. Each transfer also appends its number to a ledger, so the ledgers of a copy
// determine its balances.
type bank struct {
	accounts, ledgers []string // immutable

	mu        sync.Mutex
	transfers []transfer // guarded by mu; by number
}

type transfer struct {
	from, to, amount int
	sent, acked      time.Time // acked is never unless the transfer succeeded
}

func (w *world) startBank() *bank {
	b := &bank{ledgers: []string{"ledger:0", "ledger:1", "ledger:2"}}
	for i := range 6 {
		b.accounts = append(b.accounts, fmt.Sprint("account:", i), fmt.Sprint(w.movableLanes()[i%w.shards].tag, "account:", i))
	}
	var tellers sync.WaitGroup
	for _, ledger := range b.ledgers {
		tellers.Go(func() {
			for ; w.t.Context().Err() == nil; time.Sleep(40 * time.Millisecond) { // backoff
				b.serve(w, ledger, w.nodes[rand.IntN(len(w.nodes))])
			}
		})
	}
	w.t.Cleanup(tellers.Wait)
	return b
}

// serve sends transfers to one endpoint until one fails.
func (b *bank) serve(w *world, ledger string, n *node) {
	conn, err := client.Dial(w.t.Context(), n.entry, client.Options{Timeout: time.Second, IOTimeout: 3 * time.Second})
	if err != nil {
		return
	}
	defer conn.Close()
	for ; w.t.Context().Err() == nil; time.Sleep(rand.N(20 * time.Millisecond)) {
		w.traffic.running.RLock()
		x := transfer{rand.IntN(len(b.accounts)), rand.IntN(len(b.accounts)), 1 + rand.IntN(1000), time.Now(), never}
		b.mu.Lock()
		number := len(b.transfers)
		b.transfers = append(b.transfers, x)
		b.mu.Unlock()
		replies, err := conn.Pipeline([][]string{
			{"MULTI"}, proc.Words("DECRBY", b.accounts[x.from], x.amount), proc.Words("INCRBY", b.accounts[x.to], x.amount),
			proc.Words("RPUSH", ledger, number), {"EXEC"},
		})
		w.traffic.running.RUnlock()
		if err != nil || len(replies[4].Elems) != 3 {
			return
		}
		b.mu.Lock()
		b.transfers[number].acked = time.Now()
		b.mu.Unlock()
	}
}

// audit requires that the copy behind an endpoint has only whole transfers, each at most once, and returns their numbers.
func (b *bank) audit(w *world, endpoint, name string) map[int]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	found, want := map[int]bool{}, make([]int64, len(b.accounts))
	for _, ledger := range b.ledgers {
		for _, text := range w.read(endpoint, "LRANGE", ledger, "0", "-1").Texts() {
			number, err := strconv.Atoi(text)
			require.NoError(w.t, err)
			require.False(w.t, found[number], "%s has transfer %d twice", name, number)
			x := b.transfers[number]
			found[number] = true
			want[x.from] -= int64(x.amount)
			want[x.to] += int64(x.amount)
		}
	}
	for i, account := range b.accounts {
		balance, _ := w.read(endpoint, "GET", account).Number() // 0 if it is missing
		require.Equal(w.t, want[i], balance, "%s has a torn transfer in %s", name, account)
	}
	return found
}

// judgeTime requires that a copy has the surviving transfers that were acknowledged before a time, and none that were sent after it.
func (b *bank) judgeTime(w *world, at time.Time, restored, surviving map[int]bool) {
	const tolerance = 200 * time.Millisecond
	b.mu.Lock()
	defer b.mu.Unlock()
	for number, x := range b.transfers {
		missing := surviving[number] && x.acked.Before(at.Add(-tolerance))
		extra := !surviving[number] || x.sent.After(at.Add(tolerance))
		require.False(w.t, restored[number] && extra || !restored[number] && missing,
			"transfer %d, sent %s and acknowledged %s: restored as of %s: %v; in the source: %v",
			number, clock(x.sent), clock(x.acked), clock(at), restored[number], surviving[number])
	}
}
