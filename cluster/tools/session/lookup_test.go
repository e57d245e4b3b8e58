package session

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/peers"
)

// useNameServer makes every name resolve to 127.0.0.2 and 127.0.0.1 after a delay.
func useNameServer(t *testing.T, delay time.Duration) {
	system := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = system })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answerQuery(server, delay)
		return client, nil
	}}
}

func answerQuery(conn net.Conn, delay time.Duration) {
	const headerBytes, typeA = 12, 1
	defer func() { _ = conn.Close() }()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}
	nameEnd := headerBytes + slices.Index(query[headerBytes:], 0) + 1
	reply := append([]byte{query[0], query[1], 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerBytes:nameEnd+4]...)
	if binary.BigEndian.Uint16(query[nameEnd:]) == typeA {
		for _, last := range []byte{2, 1} {
			reply = append(reply, 0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, last)
			reply[7]++
		}
	}
	time.Sleep(delay)
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
}

// listenOnSecondAddress returns a name and a port on which only 127.0.0.1 listens.
func listenOnSecondAddress(t *testing.T) (addr string, port int) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	port = l.Addr().(*net.TCPAddr).Port
	return "node.test.:" + strconv.Itoa(port), port
}

func TestConnectTimeoutsStartAfterTheLookup(t *testing.T) {
	const timeout = time.Second
	useNameServer(t, timeout+timeout/10)
	addr, _ := listenOnSecondAddress(t)
	errs := make(chan error)
	for _, connect := range []func() (io.Closer, error){
		func() (io.Closer, error) { return peers.Endpoint{Addr: addr}.ConnectWithin(t.Context(), timeout) },
		func() (io.Closer, error) {
			return peers.Endpoint{Addr: addr}.Dial(t.Context(), peers.Credentials{}, timeout)
		},
		func() (io.Closer, error) {
			r := &Remote{Opts: new(Options)}
			if err := r.SetAddr(addr); err != nil {
				return nil, err
			}
			err := r.ConnectWithin(t.Context(), timeout)
			return r.Conn, err
		},
	} {
		go func() {
			conn, err := connect()
			if err == nil {
				err = conn.Close()
			}
			errs <- err
		}()
	}
	require.Equal(t, []error{nil, nil, nil}, []error{<-errs, <-errs, <-errs})
}

func TestResolveChoosesAnAddressThatAccepts(t *testing.T) {
	useNameServer(t, 0)
	addr, _ := listenOnSecondAddress(t)
	r, err := new(Session).Resolve(t.Context(), addr)
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1", r.IP)
	require.Equal(t, addr, r.Addr)
}

// A command such as del-node must not choose among the nodes of a name by which of them is running.
func TestFindNodeMatchesEveryAddressOfAName(t *testing.T) {
	useNameServer(t, 0)
	addr, port := listenOnSecondAddress(t)
	nodes := []nodelist.Node{{ID: "running", Host: "127.0.0.1", Port: port}, {ID: "dead", Host: "127.0.0.2", Port: port}}
	for i := range nodes {
		found, err := FindNode(t.Context(), nodes[i:i+1], addr)
		require.NoError(t, err)
		require.Equal(t, nodes[i].ID, found.ID)
	}
	_, err := FindNode(t.Context(), nodes, addr)
	require.ErrorContains(t, err, "ambiguous")
}
