//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// documentCount is enough for a node to learn a dictionary.
const documentCount = 600

func (l *lane) document(id int) string { return fmt.Sprint(l.tag, "document", id) }

func (l *lane) record(id int) string { return fmt.Sprint(l.tag, "record", id) }

// writeDocuments stores compressible values in the lanes that can move. Sometimes the background scan has to compress them.
func writeDocuments(w *world, r *rand.Rand) func() {
	for _, l := range w.movableLanes() {
		n := w.primaryOf(l)
		if n == nil {
			continue
		}
		w.log(fmt.Sprint("documents on ", n))
		write := []string{"MSET"}
		for id := range documentCount {
			write = append(write, l.document(id), proc.Document(id))
		}
		n.ask([]string{"CONFIG", "SET", "value-compression", oneOf(r, "yes", "no")}, write, []string{"CONFIG", "SET", "value-compression", "yes"})
		var records [][]string
		for id := range documentCount {
			records = append(records, []string{"HSET", l.record(id), "document", proc.Document(id)})
		}
		n.ask(records...)
	}
	return nothing
}

// judgeDocuments requires that every copy of a document is intact.
func judgeDocuments(w *world, _ keySet) {
	if !w.compact {
		return
	}
	for _, l := range w.movableLanes() {
		read, records := []string{"MGET"}, [][]string{{"READONLY"}}
		for id := range documentCount {
			read = append(read, l.document(id))
			records = append(records, []string{"HGET", l.record(id), "document"})
		}
		for _, n := range w.nodes {
			for id, text := range n.Send([]string{"READONLY"}, read)[1].Texts() { // other shards redirect
				require.Contains(w.t, []string{"", proc.Document(id)}, text, "%s on %s", l.document(id), n)
			}
			for id, reply := range n.Send(records...)[1:] {
				if reply.Err() == nil && !reply.IsNull() {
					require.Equal(w.t, proc.Document(id), proc.Text(reply), "%s on %s", l.record(id), n)
				}
			}
		}
	}
}
