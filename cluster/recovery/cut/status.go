package cut

// Status is the reply to CLUSTER ARCHIVE STATUS.
type Status struct {
	ID      string `json:"id"`      // of the registered archive, or ""
	Archive string `json:"archive"` // see Position.Archive
	Tick    Tick   `json:"tick"`
	End     Cursor `json:"end"` // of the node's journal
	// Slots is the number of the node's slots, and Assigned that of the cluster's.
	Slots    int `json:"slots"`
	Assigned int `json:"assigned"`
	// Primaries has the node id of each shard's primary, or "". It is nil unless the node reaches a quorum.
	Primaries map[string]string `json:"primaries"`
	// Members has the ids of each shard's nodes that have not failed.
	Members map[string][]string `json:"members,omitempty"`
}

// GapCode is the code of the error reply that becomes a GapError.
const GapCode = "ARCHIVEGAP"
