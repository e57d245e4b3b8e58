//go:build integration

package oneserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestWatchOfAKeyThatChangesOwner(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	entry, heir := c.at(1), c.ReplicaOf(c.Nodes[2])
	const tryAgain, null = "^-TRYAGAIN", `^\(nil\)$`
	// @ is the prefix of the keys that get another owner. The key {c}other stays on the second shard.
	transactions := []struct{ watched, commands, want string }{
		{"@new", "PSETEX @new 60000 1", tryAgain},
		{"@new @new2", "INCR @new2", tryAgain},
		{"@new", "RENAME @old @new", tryAgain},
		{"@new", "EVAL return(redis.call('INCR',KEYS[1])) 1 @new", tryAgain},
		{"@new", "PSETEX @new 60000 1;SET {c}other 1", tryAgain},
		{"@new {c}other", "SET {c}other 1", tryAgain},
		{"@old", "INCR @old", null},
		{"@old", "INCR @old;SET {c}other 1", null},
		{"@new @old", "SET @new 1", null},
		{"@new", "INCR @old;EXPIRE @new 500;DEL @new @new2", null},
		{"@new", "INCR @old;SET {c}other 1", null},
	}
	for _, event := range []struct {
		name, prefix string
		happen       func()
	}{
		{"handover", "{a}", func() { c.Failover(c.Nodes[2], heir) }},
		{"slot move", "{a}", func() {
			c.Tool("reshard", heir.Addr(), "--from", heir.ID, "--to", c.Nodes[0].ID, "--slots", "4600", "--yes")
		}},
		{"restart", "{a}", func() { c.Nodes[0].Restart() }},
		{"key group", "job:{a}", func() { entry.MustRetry("KEYGROUP", "ADD", "b", "job:") }},
	} {
		words := func(text string) []string { return strings.Fields(strings.ReplaceAll(text, "@", event.prefix)) }
		entry.MustRetry(words("SET @old 1"))
		var conns []*client.Client
		for _, tx := range transactions {
			conns = append(conns, send(t, entry, words("WATCH "+tx.watched)...))
			require.Equal(t, "OK", replyOn(t, conns[len(conns)-1]))
		}
		event.happen()
		c.AwaitReady()
		for i, tx := range transactions {
			var requests [][]string
			for request := range strings.SplitSeq("MULTI;"+tx.commands+";EXEC", ";") {
				requests = append(requests, words(request))
			}
			replies, err := conns[i].Pipeline(append(requests, words("EXISTS @new @new2 {c}other")))
			require.NoError(t, err)
			require.Regexp(t, tx.want, proc.Text(replies[len(requests)-1]), "%s: %v", event.name, tx)
			require.Equal(t, "0", proc.Text(replies[len(requests)]), "%s: %v", event.name, tx)
		}
	}

	t.Log("another client's write still gives nil")
	for _, keys := range []string{"{a}new", "{a}new {c}other"} {
		conn := send(t, entry, strings.Fields("WATCH "+keys)...)
		require.Equal(t, "OK", replyOn(t, conn))
		entry.Must("SET", "{a}new", 1)
		entry.Must("DEL", "{a}new")
		replies, err := conn.Pipeline([][]string{{"MULTI"}, {"SET", "{a}new", "2"}, {"EXEC"}})
		require.NoError(t, err)
		require.True(t, replies[2].IsNull(), keys)
	}
}
