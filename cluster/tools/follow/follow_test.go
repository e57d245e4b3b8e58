package follow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// recorder is a Consumer that fails after one command on each connection. Without addr, it cannot connect.
type recorder struct {
	addr   string
	pos    Position
	events []string
}

var errBroken = errors.New("broken")

func (r *recorder) Connect(ctx context.Context) (*client.Client, error) {
	if r.addr == "" {
		return nil, errBroken
	}
	return client.Dial(ctx, r.addr, client.Options{})
}

func (r *recorder) Resumed() { r.events = append(r.events, fmt.Sprint("resumed ", r.pos)) }

func (r *recorder) Reset(_ context.Context, at Position) error {
	r.events = append(r.events, fmt.Sprint("reset ", at))
	return nil
}

func (r *recorder) Load(_ context.Context, snapshot io.Reader) error {
	_, err := io.ReadFull(snapshot, make([]byte, len("rdb")))
	return err
}

func (r *recorder) Consume(_ context.Context, batches <-chan []replay.Command) error {
	if batch, ok := <-batches; ok {
		r.events, r.pos.Offset = append(r.events, batch[0].Argv[0]), batch[0].End
	}
	return errBroken
}

func (r *recorder) Disconnected(_ context.Context, cause error) (bool, error) {
	if session.Rejected(cause) {
		return false, cause
	}
	return false, nil
}

// answer plays a primary on one connection. It sends reply if the client's PSYNC is the wanted one.
func answer(conn *net.TCPConn, want, reply string) {
	defer conn.Close()
	for r := resp.NewReader(conn, resp.ReadLimits{MaxBulk: 100}); ; {
		v, err := r.ReadValue()
		if err != nil {
			return
		}
		switch request := strings.Join(v.Texts(), " "); {
		case request == want:
			_, _ = io.WriteString(conn, reply)
			_ = conn.CloseWrite()
		case strings.HasPrefix(request, "REPLCONF capa"):
			_, _ = io.WriteString(conn, "+OK\r\n")
		default:
			_, _ = io.WriteString(conn, "-ERR unexpected "+request+"\r\n")
		}
	}
}

func TestRunResumesOnlyAfterWhatWasProcessed(t *testing.T) {
	const a, b = "*1\r\n$1\r\nA\r\n", "*1\r\n$1\r\nB\r\n" // 11 bytes each
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for _, step := range [][2]string{
			{"PSYNC ? -1", "\n+FULLRESYNC old 100\r\n$6\r\nrdbend" + a + b},
			{"PSYNC old 112", "+CONTINUE new\r\n" + b},
			{"PSYNC new 123", "+FULLRESYNC other 7\r\n$6\r\nr"},
			{"PSYNC ? -1", "-NOPERM no\r\n"},
		} {
			if conn, err := listener.AcceptTCP(); err == nil {
				answer(conn, step[0], step[1])
			}
		}
	}()
	r := &recorder{addr: listener.Addr().String()}
	require.EqualError(t, Run(t.Context(), r, &r.pos, time.Minute), "NOPERM no")
	require.Equal(t, []string{"reset {old 100}", "A", "resumed {new 111}", "B", "reset {other 7}"}, r.events)
}

func TestRunGivesUpWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := new(recorder), time.Now()
		require.Equal(t, &UnavailableError{errBroken}, Run(t.Context(), r, &r.pos, time.Minute))
		require.Equal(t, time.Minute+retryInterval, time.Since(began))
	})
}

func TestLocate(t *testing.T) {
	nodes := map[string]map[string]string{
		"restarted:1": {"role": "master", "master_replid": "x"},
		"promoted:1":  {"role": "master", "master_replid": "y", "master_replid2": "known"},
		"demoted:1":   {"role": "slave", "master_host": "restarted", "master_port": "1"},
	}
	probe := func(addr string) (map[string]string, error) {
		if nodes[addr] == nil {
			return nil, errBroken
		}
		return nodes[addr], nil
	}
	l := Locator{History: "known"}
	require.Empty(t, l.Locate("demoted:1", probe, nil))
	require.Equal(t, "restarted:1", l.Locate("demoted:1", probe, nil))
	require.Empty(t, l.Locate("down:1", probe, nil))
	l.AddCandidate("promoted:1")
	require.Equal(t, "promoted:1", l.Locate("restarted:1", probe, nil))
	require.Equal(t, "restarted:1", l.Locate("promoted:1", probe, func(addr string) bool { return addr == "restarted:1" }))
}

func TestASnapshotFromDiskAcceptsCompressedFiles(t *testing.T) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	request := make(chan []string, 1)
	go func() {
		v, _ := resp.NewReader(theirs, resp.ReadLimits{}).ReadValue()
		request <- v.Texts()
		_, _ = io.WriteString(theirs, "+OK\r\n")
	}()
	_, err := OpenSnapshot(t.Context(), client.New(ours, client.Options{}), false)
	require.NoError(t, err)
	require.Equal(t, "REPLCONF rdb-only 1 capa lz4 capa zstd", strings.Join(<-request, " "))
}
