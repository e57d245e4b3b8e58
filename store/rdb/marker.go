package rdb

// AuxMarker names the auxiliary field that holds Replication.Marker.
const AuxMarker = "sextant-marker"

// MarkerCommand wraps a marker for the replication stream. As with MigrationCommand, a server that does not know it sees
// only a request for an acknowledgement.
func MarkerCommand(marker string) [][]byte {
	return [][]byte{[]byte("REPLCONF"), []byte("GETACK"), []byte("*"), []byte(AuxMarker), []byte(marker)}
}

// MarkerOf returns the marker that a command carries, or nil.
func MarkerOf(argv [][]byte) []byte {
	if len(argv) != 5 || string(argv[0]) != "REPLCONF" || string(argv[3]) != AuxMarker {
		return nil
	}
	return argv[4]
}
