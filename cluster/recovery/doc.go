// Package recovery groups a node's part in disaster recovery: the rules for consistent cuts, the server of the archive feed, and
// the role and positions of a standby cluster.
//
// The group must not import the tools group or cluster/node. A node never accesses an archive; the tools do.
package recovery
