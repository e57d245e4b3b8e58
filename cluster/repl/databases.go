package repl

import "github.com/sextantdb/sextant/resp"

// databasesCapa, followed by a number, is how a replica announces its databases. Other servers ignore an unknown capability.
const databasesCapa = "sextant-databases="

func (e *env) databases() int { return e.deps.Target.Reading().Databases }

// checkDatabases refuses a Sextant replica that has fewer databases than this cluster node. It would fail a SELECT, apply the
// following writes to the wrong database, and still be eligible for promotion. Release 0.1.0 announces nothing and has one.
func (e *primarySide) checkDatabases(h *handshake) resp.Error {
	has := max(h.databases, 1)
	if !e.deps.ClusterMode || !h.ours || h.rdbOnly || h.side || has >= e.databases() || e.deps.SoleDatabase != nil && e.deps.SoleDatabase() {
		return ""
	}
	return resp.Errorf("ERR cluster-databases is %d on the primary but only %d on the replica", e.databases(), has)
}
