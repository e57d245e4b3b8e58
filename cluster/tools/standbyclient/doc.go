// Package standbyclient is the client of CLUSTER STANDBY. It reads positions, sends batches and changes the role of a cluster, for
// the backup, archiver and standby tools.
package standbyclient
