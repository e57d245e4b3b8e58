//go:build integration

package agent

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

func TestClusterLooksInBothProtocols(t *testing.T) {
	g := newGrid(t, 6)
	g.form(3)
	g.eventually("replicas known", func() bool {
		for _, m := range g.running() {
			if len(m.View().Replicas(m.View().Me)) != 1 && m.index < 3 || m.index >= 3 && m.View().Role == 0 {
				return false
			}
		}
		return true
	})
	s := newShell(t, g.nodes[0].Agent)

	info := s.run(3, false, "CLUSTER", "INFO")
	assert.Equal(t, "txt", info.Format, "verbatim in RESP3")
	assert.Contains(t, s.do("CLUSTER INFO").Text(), "cluster_known_nodes:6\r\n")
	nodes := s.do("CLUSTER NODES").Text()
	assert.Equal(t, 6, strings.Count(nodes, "\n"))
	assert.True(t, strings.HasSuffix(nodes, "\n"))

	slots := s.do("CLUSTER SLOTS")
	require.Len(t, slots.Elems, 3)
	assert.Equal(t, "0", slots.Elems[0].Elems[0].Text())
	assert.Equal(t, "5460", slots.Elems[0].Elems[1].Text())
	require.Len(t, slots.Elems[0].Elems, 4, "start, end, primary, replica")
	assert.Equal(t, "7000", slots.Elems[0].Elems[2].Elems[1].Text())
	assert.Equal(t, "7003", slots.Elems[0].Elems[3].Elems[1].Text())

	shards := s.run(3, false, "CLUSTER", "SHARDS")
	require.Len(t, shards.Elems, 3)
	assert.Equal(t, resp.KindMap, shards.Elems[0].Kind)

	links := s.do("CLUSTER LINKS")
	require.Len(t, links.Elems, 10)
	assert.Equal(t, "to", links.Elems[0].Elems[1].Text())
	assert.Equal(t, "from", links.Elems[1].Elems[1].Text())

	self := g.nodes[0].View().Self.String()
	replicas := s.do("CLUSTER REPLICAS " + self)
	require.Len(t, replicas.Elems, 1)
	assert.Contains(t, replicas.Elems[0].Text(), " slave "+self+" ")
	assert.Equal(t, replicas.Elems[0].Text(), s.do("CLUSTER SLAVES " + self).Elems[0].Text())
	assert.Equal(t, "ERR The specified node is not a master", s.do("CLUSTER REPLICAS "+g.nodes[3].View().Self.String()).Text())
	assert.NotEmpty(t, s.do("CLUSTER VOTERS").Elems)

	t.Run("against a real Redis cluster", func(t *testing.T) { compareWithRedis(t, s) })
}

// compareWithRedis holds the shapes of our replies against those of a real cluster of six.
func compareWithRedis(t *testing.T, ours *shell) {
	var addrs []string
	for _, port := range proc.FreePorts(t, 6) {
		addr := "127.0.0.1:" + strconv.Itoa(port)
		server := proc.Prepare(t, proc.Redis(t), "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--dir", t.TempDir(), "--save", "")
		server.Serve(patience, func() bool { return strings.Contains(server.Out.String(), "Ready to accept connections") })
		addrs = append(addrs, addr)
	}
	args := append(append([]string{"--cluster", "create"}, addrs...), "--cluster-replicas", "1", "--cluster-yes")
	out, err := exec.Command("redis-cli", args...).CombinedOutput()
	require.NoError(t, err, string(out))
	for _, proto := range []int{2, 3} {
		c, err := client.Dial(t.Context(), addrs[0], client.Options{Proto: proto, IOTimeout: patience})
		require.NoError(t, err)
		defer c.Close()
		require.Eventually(t, func() bool { // redis-cli is done before all know who follows whom
			v, err := c.Do("CLUSTER", "NODES")
			return err == nil && strings.Count(v.Text(), " slave ") == 3 && strings.Count(v.Text(), " connected") == 6
		}, patience, 20*time.Millisecond)
		for _, line := range []string{"CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER LINKS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID",
			"CLUSTER KEYSLOT foo", "CLUSTER COUNTKEYSINSLOT 5", "CLUSTER GETKEYSINSLOT 5 5", "CLUSTER SAVECONFIG", "CLUSTER HELP"} {
			theirs, err := c.Do(strings.Fields(line)...)
			require.NoError(t, err)
			if strings.HasPrefix(line, "CLUSTER INFO") || strings.HasPrefix(line, "CLUSTER NODES") {
				assert.Equal(t, theirs.Kind, ours.run(proto, false, strings.Fields(line)...).Kind, line)
				continue
			}
			assert.Equal(t, shape(theirs), shape(ours.run(proto, false, strings.Fields(line)...)), "%s in RESP%d", line, proto)
		}
		theirs, err := c.Do("CLUSTER", "NODES")
		require.NoError(t, err)
		assert.Equal(t, pattern(theirs.Text()), pattern(ours.run(proto, false, "CLUSTER", "NODES").Text()))
		theirs, err = c.Do("CLUSTER", "INFO")
		require.NoError(t, err)
		have := ours.run(proto, false, "CLUSTER", "INFO").Text()
		for _, l := range strings.Split(theirs.Text(), "\r\n") {
			if name, _, ok := strings.Cut(l, ":"); ok && !strings.Contains(name, "stats_messages_") {
				assert.Contains(t, have, name+":")
			}
		}
	}
}

// shape renders the kinds of a reply; elements of the same shape stand once, so that clusters of
// other numbers and orders compare equal. Keys of maps are shown.
func shape(v resp.Value) string {
	if len(v.Elems) == 0 {
		return fmt.Sprint(v.Kind)
	}
	seen := map[string]bool{}
	var parts []string
	for _, e := range v.Elems {
		s := shape(e)
		if e.Kind == resp.KindBulk && word.MatchString(e.Text()) && !states[e.Text()] {
			s = e.Text()
		}
		if !seen[s] {
			seen[s] = true
			parts = append(parts, s)
		}
	}
	slices.Sort(parts)
	return fmt.Sprintf("%v[%s]", v.Kind, strings.Join(parts, " "))
}

var (
	word   = regexp.MustCompile(`^[a-z][a-z-]{1,25}$`)
	states = map[string]bool{"online": true, "loading": true, "fail": true, "master": true, "replica": true, "r": true, "rw": true, "from": true, "to": true}
	number = regexp.MustCompile(`\d+`)
	hexID  = regexp.MustCompile(`[0-9a-f]{40}`)
)

// pattern is the sorted set of forms of lines of CLUSTER NODES.
func pattern(text string) []string {
	seen := map[string]bool{}
	var out []string
	for _, l := range strings.Split(text, "\n") {
		l = number.ReplaceAllString(hexID.ReplaceAllString(l, "ID"), "N")
		if !seen[l] {
			seen[l] = true
			out = append(out, l)
		}
	}
	slices.Sort(out)
	return out
}
