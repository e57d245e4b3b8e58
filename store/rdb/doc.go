// Package rdb reads and writes Redis' RDB format: whole files and streams (Writer, Reader),
// single values in DUMP payloads, and the CRC64 that protects both. Persistence, replication,
// migration and the DUMP and RESTORE commands use it. It must not know the keyspace: it gives
// and takes keys, values and their attributes one by one.
//
// # Versions
//
// Files are written as version 10, which Redis 7.0 and everything after it loads, but for hashes
// with fields that expire: only Redis 7.4 and later know such, and their two types stand in the
// file only where a hash has such a field. Versions 1 to 17 are read, which is up to Redis 8.12, and Valkey 9's 80 and 81, also
// if Valkey has compressed the whole file. ReaderOptions.AcceptNewer admits later versions. Keys of
// modules are refused by name or skipped, and their auxiliary records are skipped.
// A Valkey from 9.0 on, as a replica, gets version 80: it has a form of its own
// for hashes with fields that expire.
//
// # Trust
//
// Input may be truncated, damaged or made to harm. A length is believed only as far as bytes
// have arrived, nothing recurses on the input, each item that is wrong is refused with its
// offset and a reason (CorruptError), and the checksum at the end is compared before the end is
// reported. Whoever loads must therefore not show what it has loaded before Next said End.
//
// # A type's form
//
// How the value of a data type looks is a Codec: one file per type, and one line in the table
// in codec.go. The RDB type byte chooses the codec when reading, the value's type when writing.
// The types that Redis implements as modules share one type byte, and their name chooses the codec.
package rdb
