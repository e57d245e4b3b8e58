// Package nodelist parses the reply of CLUSTER NODES, for both the server and the tools.
package nodelist
