package clustermode

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBusListensOnTheFamilyOfEachAddress(t *testing.T) {
	for word, want := range map[string]string{
		"0.0.0.0": "tcp4 0.0.0.0", "*": "tcp4 0.0.0.0", "127.0.0.1": "tcp4 127.0.0.1",
		"::": "tcp6 ::", "::*": "tcp6 ::", "::1": "tcp6 ::1",
		"localhost": "tcp localhost",
	} {
		network, host := listenAddress(word)
		assert.Equal(t, want, network+" "+host, word)
	}
}

// addressedListener only has an address.
type addressedListener struct {
	net.Listener
	addr net.Addr
}

func (l addressedListener) Addr() net.Addr { return l.addr }

func TestBusRecognizesItsOwnAddress(t *testing.T) {
	for _, c := range []struct {
		bound, ip string
		port      int
		own       bool
	}{
		{"127.0.0.1:17000", "127.0.0.1", 17000, true},
		{"127.0.0.1:17000", "127.0.0.1", 17001, false},
		{"127.0.0.1:17000", "127.0.0.2", 17000, false},
		{"0.0.0.0:17000", "127.0.0.2", 17000, true},
		{"0.0.0.0:17000", "192.0.2.77", 17000, false},
		{"0.0.0.0:17000", "::1", 17000, false},
		{"[::]:17000", "::1", 17000, true},
	} {
		bound, err := net.ResolveTCPAddr("tcp", c.bound)
		require.NoError(t, err)
		w := &wire{listeners: []net.Listener{addressedListener{addr: bound}}}
		assert.Equal(t, c.own, w.listensOn(net.ParseIP(c.ip), c.port), "%+v", c)
	}
}
