//go:build integration

package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

const (
	newerWarning = "RDB version 23 is newer"
	newerFile    = "REDIS0023\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"
)

func TestReportedRedisVersion(t *testing.T) {
	t.Parallel()
	for want, directives := range map[string][]string{"7.4.0": nil, "8.2.1": {"--reported-redis-version", "8.2.1"}} {
		n := proc.NewNode(t, directives...).Start()
		require.Equal(t, want, n.Info("redis_version"))
		require.Equal(t, want, n.MustReply("HELLO").Elems[3].Text())
		require.Equal(t, want, n.Do("EVAL", "return redis.REDIS_VERSION", 0))
		n.Must("SAVE")
		require.Contains(t, n.ReadFile("dump.rdb"), "redis-ver\x057.2.4")
	}
	for _, invalid := range []string{"7.4", "6.2.0", "7.256.0", "7.4.0\r\nx"} {
		out, err := proc.Run(proc.Binary(), "--port", "0", "--reported-redis-version", invalid)
		require.Error(t, err)
		require.Contains(t, out, "must be a version such as")
	}
}

func TestVersionCheckOfLoadsAndRestore(t *testing.T) {
	t.Parallel()
	strict := proc.NewNode(t)
	strict.WriteFile("dump.rdb", newerFile)
	strict.Launch().AwaitOutput("version 23: set rdb-version-check relaxed")
	require.NotZero(t, strict.ExitCode())

	for name, appendOnly := range map[string]string{"dump.rdb": "no", "appendonly.aof": "yes"} {
		n := proc.NewNode(t, "--rdb-version-check", "relaxed", "--appendonly", appendOnly)
		n.WriteFile(name, newerFile)
		require.Equal(t, "v", n.Start().Do("GET", "k"))
		n.AwaitOutput(newerWarning)
	}

	n := startPeer(t, proc.Binary())
	replica := proc.NewNode(t, "--replicaof", "127.0.0.1", strconv.Itoa(n.Port)).Start()
	replica.AwaitInfo("master_link_status", "up")
	payload := payloadOf(23, "\x00\x01w")
	require.Regexp(t, "DUMP payload version or checksum are wrong.*rdb-version-check", n.Do("RESTORE", "k", 0, payload))
	mustLines(n, "CONFIG SET rdb-version-check relaxed")
	n.Must("RESTORE", "k", 0, payload)
	n.AwaitOutput(newerWarning)
	replica.Await("has the key although it is strict", func() bool { return replica.Do("GET", "k") == "w" })
}

func payloadOf(version uint16, body string) string {
	p := binary.LittleEndian.AppendUint16([]byte(body), version)
	return string(binary.LittleEndian.AppendUint64(p, rdb.CRC64(0, p)))
}

// serveConnections runs serve for each connection to a new port.
func serveConnections(t *testing.T, serve func(net.Conn)) (port string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}

func TestFullSyncOfANewerOrCompressedSnapshot(t *testing.T) {
	t.Parallel()
	compressed, err := os.ReadFile("../../store/rdb/testdata/valkey-lz4.rdb")
	require.NoError(t, err)
	for _, snapshot := range []string{newerFile, string(compressed)} {
		port := serveConnections(t, func(conn net.Conn) {
			r, mark := resp.NewReader(conn, resp.ReadLimits{}), strings.Repeat("m", 40)
			for v, err := r.ReadValue(); err == nil; v, err = r.ReadValue() {
				if line := strings.Join(v.Texts(), " "); strings.HasPrefix(line, "PSYNC") {
					fmt.Fprintf(conn, "+FULLRESYNC %040d 0\r\n$EOF:%s\r\n%s%s", 1, mark, snapshot, mark)
				} else if !strings.HasPrefix(line, "REPLCONF ACK") {
					fmt.Fprint(conn, "+OK\r\n")
				}
			}
		})
		replica := proc.NewNode(t, "--replicaof", "127.0.0.1", port).Start()
		if snapshot == newerFile {
			replica.AwaitOutput("version 23: set rdb-version-check relaxed")
			mustLines(replica, "CONFIG SET rdb-version-check relaxed")
			replica.AwaitOutput(newerWarning)
		}
		replica.AwaitInfo("master_link_status", "up")
		require.Equal(t, "v", replica.Do("GET", "k"))
	}
}

// rewriteReplies returns the address of a proxy that replaces a string with one of the same length in what a server sends.
func rewriteReplies(t *testing.T, server *proc.Node, pairs ...string) (addr string) {
	return "127.0.0.1:" + serveConnections(t, func(conn net.Conn) {
		upstream, err := net.Dial("tcp", server.Addr())
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(upstream, conn)
			_ = upstream.Close()
		}()
		// The server writes a small snapshot at once, so that no string is split.
		buf := make([]byte, 64<<10)
		for n, err := upstream.Read(buf); err == nil; n, err = upstream.Read(buf) {
			_, _ = io.WriteString(conn, strings.NewReplacer(pairs...).Replace(string(buf[:n])))
		}
	})
}

func testImportReadsANewerVersion(t *testing.T, to *grid) {
	from := startPeer(t, proc.PinnedRedis(t), "--rdbchecksum", "no", "--repl-diskless-sync", "no")
	mustLines(from, "MSET first 1 other 2")
	im := startImport(to, rewriteReplies(t, from, "REDIS0014", "REDIS0023", "\x00\x05other", "\x5a\x05other"))
	im.await("unknown type or opcode 90 in RDB version 23")
	require.NotZero(t, im.Code(proc.Patience))
	for _, n := range to.Nodes {
		require.Equal(t, "0", n.Do("DBSIZE"))
	}
	to.awaitNoImport()

	im = startImport(to, rewriteReplies(t, from, "REDIS0014", "REDIS0023"))
	im.await("Ready")
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	mustLines(from, "CLIENT UNPAUSE")
	require.Zero(t, im.Code(proc.Patience))
	require.Equal(t, 1, strings.Count(im.Out.String(), newerWarning))
	require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
}
