package registry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestReportCountsUntilItExpiresOrAGroupHasItsKeys(t *testing.T) {
	replica, primary := newAdvisorRig(t), newAdvisorRig(t)
	replica.ObserveScript("job", keysIn("jobs:id jobs:1"), false)
	replica.ObserveScript("scan", keysIn(""), false)
	var r reports
	now := time.Now()
	for id := range byte(2) {
		require.NoError(t, r.take(bus.NodeID{id}, encodeReport(replica.open(undeclared)), now))
	}
	require.Equal(t, replica.remedy(replica.open(undeclared)), primary.remedy(r.appendOpen(nil, primary.current, now)))
	primary.add("jobs jobs:")
	require.Equal(t, "script scan (the whole keyspace)", describeWithKeys(r.appendOpen(nil, primary.current, now)))
	require.Empty(t, r.appendOpen(nil, primary.current, now.Add(reportLasts+1)))
}

func FuzzReport(f *testing.F) {
	f.Add([]byte(`[{"name":"a","key":"b","usage":{"ranges":[["a:","a:1",""],["","",""]],"stray":"x"}}]`))
	f.Add([]byte(`[{"usage":{"ranges":[["a:","a:1",""]]}},{}]`))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		var r reports
		if r.take(bus.NodeID{}, encoded, time.Time{}) != nil {
			return
		}
		scripts := r.appendOpen(nil, nil, time.Time{})
		require.LessOrEqual(t, len(scripts), maxScripts)
		require.Equal(t, len(scripts) == 0, newAdvisorRig(t).remedy(scripts) == "")
	})
}
