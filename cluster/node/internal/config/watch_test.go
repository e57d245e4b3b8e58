package config

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWatchFollowsWhatIsRead(t *testing.T) {
	c := load(t)
	var ports []int64
	Watch(c, func(v *Values) int64 {
		if v.TLSReplication {
			return v.TLSPort
		}
		return v.Port
	}, func(port int64) { ports = append(ports, port) })

	require.NoError(t, set(c, "tls-port", "2", "timeout", "3"))
	require.Empty(t, ports, "the result is the same")
	require.NoError(t, set(c, "port", "1"))
	require.NoError(t, set(c, "tls-replication", "yes"))
	require.NoError(t, set(c, "tls-replication", "no", "port", "2"))
	require.Equal(t, []int64{1, 2}, ports, "the last two assignments cancel out")
}

func TestWatchRereadsAFileWithTheSameName(t *testing.T) {
	c := load(t, "--tls-cert-file", "a.pem", "--tls-key-file", "a.key")
	var certs []string
	Watch(c, func(v *Values) string { return v.TLSCertFile }, func(name string) { certs = append(certs, name) })
	require.NoError(t, set(c, "tls-key-file", "a.key"))
	require.Empty(t, certs)
	require.NoError(t, set(c, "tls-cert-file", "a.pem"))
	require.Equal(t, []string{"a.pem"}, certs)
}

func TestRollbackPublishesThePreviousValuesFirst(t *testing.T) {
	c := load(t)
	var seen []int64
	Watch(c, func(v *Values) int64 { return v.Timeout }, func(int64) { seen = append(seen, c.Now().Timeout) })
	WatchErr(c, func(v *Values) int64 { return v.Port }, func(port int64) error {
		if port == 1 {
			return errors.New("refused")
		}
		return nil
	})
	require.EqualError(t, set(c, "timeout", "5", "port", "1"), "ERR CONFIG SET failed (possibly related to argument 'port') - refused")
	require.Equal(t, []int64{5, 0}, seen)
}
