// Package textfile reads the text files that operators write: configurations, ACL files and passwords. The server and the tools share it,
// so that both find the same password in a file. It knows nothing of their syntax.
package textfile
