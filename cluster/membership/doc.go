// Package membership groups what concerns the cluster as a set of nodes: how it forms, its declared shape, placement and health,
// the state that all nodes share, and logins between nodes.
//
// The group must not import another group, or cluster/node.
package membership
