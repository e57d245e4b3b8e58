package logging

import (
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// The system log gets every line at its level, under the name and facility that were configured.
func TestSyslog(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "syslog")
	log := New(io.Discard, "", "notice", false)
	log.AlsoTo(newSyslog(&config.Values{SyslogIdent: "sextant-7000", SyslogFacility: 3 /* local2 */}, log.level, "unixgram", name))
	log.Notice("nobody listens yet")
	conn, err := net.ListenPacket("unixgram", name)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	heard := func() string {
		b := make([]byte, 1000)
		n, _, err := conn.ReadFrom(b)
		require.NoError(t, err)
		return string(b[:n])
	}
	log.Verbose("below the level")
	log.Notice("a notice of %d", 1)
	require.Regexp(t, `^<149>.* sextant-7000\[\d+\]: a notice of 1\n$`, heard())
	log.Warning("a warning")
	require.Regexp(t, `^<148>.* sextant-7000\[\d+\]: a warning\n$`, heard())
}
