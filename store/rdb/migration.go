package rdb

// AuxMigration names the auxiliary field that holds a shard's slot migration state. Package cluster/migrate defines its value.
const AuxMigration = "sextant-migration"

// MigrationCommand wraps a migration record for the replication stream and the append-only file. Redis, Valkey and Sextant 0.1.0
// stop reading REPLCONF at GETACK, so to them it is only a request for an acknowledgement.
func MigrationCommand(record []byte) [][]byte {
	return [][]byte{[]byte("REPLCONF"), []byte("GETACK"), []byte("*"), []byte(AuxMigration), record}
}

// MigrationRecord returns the record in a REPLCONF call, or nil if it carries none.
func MigrationRecord(argv [][]byte) []byte {
	if len(argv) != 5 || string(argv[3]) != AuxMigration {
		return nil
	}
	return argv[4]
}
