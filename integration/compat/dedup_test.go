//go:build integration

package compat

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestProducersReachReplicaWithOtherDefaults(t *testing.T) {
	t.Parallel()
	primary := sextantServer(t, "--repl-diskless-sync-delay", "0")
	replica := sextantServer(t, "--stream-idmp-maxsize", "7")
	replica.mustRun(t, "REPLICAOF 127.0.0.1 "+strconv.Itoa(primary.Port))
	replica.inSync(primary)
	for _, first := range []string{
		"XADD s IDMP p a * f v", "XADD s IDMPAUTO p MAXLEN 1 * f v", "XADD s IDMP p a MAXLEN 0 * f v",
		"XADD s ACKED IDMP p a MAXLEN 0 * f v", "XIDMPRECORD s p a 99999999999999",
	} {
		primary.mustRun(t, "DEL s; XADD s 99999999999999 f v;"+first)
		replica.inSync(primary)
		assert.Equal(t, primary.mustRun(t, "XINFO STREAM s"), replica.mustRun(t, "XINFO STREAM s"), first)
	}
}
