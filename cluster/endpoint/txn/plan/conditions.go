package plan

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// probeConditions adds the probes for the conditions of EXEC. The function returns nil if they all hold, and otherwise the reply.
func (b *builder) probeConditions() func(probed [][]byte) []byte {
	exec := b.request.Conditional
	if exec == nil {
		return func([][]byte) []byte { return nil }
	}
	conditions, _ := command.ExecConditions(exec.Argv) // the endpoint has checked the syntax
	first := len(b.plan.Unit.Ops)
	for _, c := range conditions {
		name := "EXISTS"
		if c.Compares {
			name = "GET"
		}
		b.probe(exec.DB, false, name, exec.Argv[c.KeyAt])
	}
	b.plan.Unit.Admit = append(b.plan.Unit.Admit, check(*exec))
	return func(probed [][]byte) []byte {
		for i, c := range conditions {
			found := probed[first+i]
			exists := !IsNull(found) && (c.Compares || number(found) > 0)
			switch {
			case isError(found):
				return errorReply(resp.ErrExecAbortBecause(resp.Error(bytes.TrimSpace(found[1:]))))
			case !c.Holds(exec.Argv, exists, bulk(found)):
				out := resp.NewWriter(nil, b.proto)
				out.NullArray()
				return out.Bytes()
			}
		}
		return nil
	}
}
