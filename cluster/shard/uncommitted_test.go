package shard

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUncommittedRepliesFailWithoutALease(t *testing.T) {
	expired := View{Leading: true, LeaseExpired: true}
	for name, c := range map[string]struct {
		cfg    Config
		inputs []Input
		want   Uncommitted
	}{
		"the lease is valid":       {strict, nil, AwaitCommit},
		"a handover":               {strict, []Input{View{Leading: true}}, AwaitCommit},
		"the lease has expired":    {strict, []Input{expired}, FailAll},
		"reads are allowed":        {strict, []Input{View{Leading: true, LeaseExpired: true, ReadsWhenDown: true}}, FailWrites},
		"no successor is known":    {strict, []Input{expired, View{}, undecided}, FailAll},
		"the lease is renewed":     {strict, []Input{expired, elected}, AwaitCommit},
		"the node follows another": {strict, []Input{expired, View{}, follow}, AwaitCommit},
		"async mode":               {clustered, []Input{expired}, AwaitCommit},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(c.cfg, false)
			r.Step(elected)
			r.steps(c.inputs...)
			r.work()
			require.Equal(t, c.want, r.State().Admission.Uncommitted)
		})
	}
}
