package session

import "context"

// Announce leaves a record in the audit logs of the nodes, for a tool that is about to change data with ordinary commands. It needs no
// permission, and ignores failures. A node records only the tools that it knows.
func Announce(ctx context.Context, rs []*Remote, tool string) {
	_ = OnAll(rs, func(_ int, r *Remote) error {
		own := r.Clone() // the call names its connection
		defer own.Disconnect()
		_, err := own.Call(ctx, QueryTimeout, "HELLO", "2", "SETNAME", "sextant-cluster-"+tool)
		return err
	})
}
