// Package tools groups the programs that operate a cluster from outside, over the client protocol. Packages members, backup,
// importer, archiver and standbyctl are the tools, and cluster/admin is their public API. The other packages are the connections,
// streams and file formats that they share.
//
// Only local, which starts nodes, may import cluster/node, and no server package may import the group.
// A tool returns its results and prints nothing.
package tools
