// Package session has what all tools need: the connections of one command, the topology and health that it has read from the nodes,
// waiting for conditions, and plans. It must not import a tool.
package session
