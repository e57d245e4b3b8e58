package importer

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// fakeServer answers a command with the reply for its name, or else with OK. It returns its port.
func fakeServer(t *testing.T, replies map[string]string) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		for in := bufio.NewScanner(conn); in.Scan(); {
			if !strings.HasPrefix(in.Text(), "*") || !in.Scan() || !in.Scan() { // the name is the third line of a request
				continue
			}
			switch reply, known := replies[strings.ToUpper(in.Text())]; {
			case !known:
				fmt.Fprint(conn, "+OK\r\n")
			case reply[0] == '-':
				fmt.Fprintf(conn, "%s\r\n", reply)
			default:
				fmt.Fprintf(conn, "$%d\r\n%s\r\n", len(reply), reply)
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

// The source does not tell whether a Sentinel monitors it.
func TestACutoverNeedsEveryReplicaThatSentinelMayPromote(t *testing.T) {
	for name, c := range map[string]struct {
		replicaInfo string
		connected   bool
		refusal     string
	}{
		"a replica of the source":         {"role:slave\r\nmaster_replid:ours\r\n", true, ""},
		"a replica of another server":     {"role:slave\r\nmaster_replid:theirs\r\n", true, "has not synchronized"},
		"the source under another name":   {"role:master\r\nmaster_replid:ours\r\n", true, "leads to the source's primary"},
		"a replica that has restarted":    {"role:slave\r\nmaster_replid:new\r\n", false, "has not synchronized"},
		"a former replica that is locked": {"-NOAUTH Authentication required.", false, "cannot be paused"},
	} {
		port := fakeServer(t, map[string]string{"INFO": c.replicaInfo})
		info, source := "pubsub_channels:1\r\nmaster_replid:ours\r\n", new(sourceShard)
		if c.connected {
			info += fmt.Sprintf("slave0:ip=127.0.0.1,port=%d,state=online\r\n", port)
		} else {
			source.seenServers.Store(fmt.Sprint("127.0.0.1:", port), true)
		}
		s := new(session.Session)
		t.Cleanup(s.Disconnect)
		primary, err := s.Resolve(t.Context(), fmt.Sprint("127.0.0.1:", fakeServer(t, map[string]string{"INFO": info, "PUBSUB": "-NOPERM no"})))
		require.NoError(t, err)
		replicas, err := source.promotableReplicas(t.Context(), s, primary)
		if c.refusal != "" {
			require.ErrorContains(t, err, c.refusal, name)
			continue
		}
		require.NoError(t, err, name)
		require.Len(t, replicas, 1, name)
	}
}

func TestAfterAFailoverACutoverNeedsTheFormerPrimary(t *testing.T) {
	s := new(session.Session)
	t.Cleanup(s.Disconnect)
	resolve := func(replies map[string]string) *session.Remote {
		r, err := s.Resolve(t.Context(), fmt.Sprint("127.0.0.1:", fakeServer(t, replies)))
		require.NoError(t, err)
		return r
	}
	const info = "role:master\r\npubsub_channels:1\r\nmaster_repl_offset:1\r\nmaster_replid:"
	former, promoted := resolve(map[string]string{"INFO": info + "old\r\n"}), resolve(map[string]string{"INFO": info + "new\r\n"})
	source := new(sourceShard)
	follow := func(primary *session.Remote) error {
		source.primary = primary
		_, err := source.head(t.Context())
		require.NoError(t, err)
		_, err = source.promotableReplicas(t.Context(), s, primary)
		return err
	}
	require.NoError(t, follow(former))
	err := follow(promoted)
	require.ErrorIs(t, err, errCannotPause)
	require.ErrorContains(t, err, former.Addr)
}
