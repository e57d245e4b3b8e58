// Package tools groups the programs that operate a cluster from outside, over the client protocol. Packages members, backup,
// importer, archiver, standbyctl and local are the tools. The other packages are the planners, connections, streams and file formats
// that they share.
//
// A command that changes a cluster has two phases. Its Plan function inspects the nodes and changes nothing, and Plan.Apply makes
// the change. The caller shows the plan and asks for confirmation in between. A tool returns its results and prints nothing.
//
// Only local, which starts nodes, may import cluster/node. No server package may import the group.
package tools
