package conn

import "github.com/sextantdb/sextant/resp/command"

// announcedTool recognizes the call HELLO 2 SETNAME sextant-cluster-NAME. A tool that changes data with ordinary commands sends it to
// leave a record in the audit log, because every user may run HELLO, and every server accepts the call.
func announcedTool(argv [][]byte) string {
	if len(argv) != 4 || !command.Is(argv[2], "SETNAME") {
		return ""
	}
	switch string(argv[3]) {
	case "sextant-cluster-restore":
		return "cluster restore"
	case "sextant-cluster-import":
		return "cluster import"
	case "sextant-cluster-call":
		return "cluster call"
	}
	return ""
}
