// Package store owns the keyspace: databases of 16384 per-slot tables under striped
// locks, and everything that must be decided under those locks (expiry, WATCH, eviction
// choice, memory count, snapshot pre-images). Dispatch and the loaders use it, command
// handlers through the Txn they are given. It starts no goroutine, reads no clock, and
// knows no client, socket or file.
//
// # Reading order
//
// store.go (Options, Store, stripes), txn.go (Txn: begin, end, notes), entry.go (Entry: one
// key as seen in a Txn, and its block), part.go, table.go and directory.go (the keys of a stripe and of one slot),
// read.go, write.go,
// then one file per subject: walk.go, random.go, expire.go, evict.go, bless.go, evictables.go, watch.go, marks.go, flush.go, snapshot.go,
// retain.go, retired.go, shadow.go, values.go, objects.go, defrag.go, compact.go, repack.go, compress.go,
// compress_collections.go, backlog.go, adaptive.go.
// check.go says what always holds. model_test.go is the specification by a map.
//
// # Locks
//
// A stripe is slot & (stripes-1). Its one lock guards that slot in every database, the
// stripe's arena heap, its object handles and its watches. A Txn locks the stripes it was
// begun with, all or none (internal/lockqueue), and holds them until End; no other lock is taken before a
// stripe's lock. Under it come only the locks inside the pool and the arena, and then what
// the caller's own order says: stripes → sink mutex → client push queue. What the
// caller keeps by key (dispatch: the queues of clients that wait for it) may be guarded by the
// key's stripe, Store.Stripe.
// Store-wide state that changes rarely (which space a database number means, the running
// snapshot) is written with all stripes held and read with any one held.
//
// # Lifetime of bytes
//
// Entry, its key, its payload and the elements of its Object alias arena memory, which the collector does not know.
// They are valid until the next change made through the same Txn, or its End. Whoever needs bytes longer copies them.
//
// # Housekeeping
//
// The owner of the store (dispatch) calls, now and then: for each stripe whose NextExpire
// has come, ContinueExpiry; for each stripe in turn, Reclaim and Defrag, each with a small
// budget in a Txn of its own; and ReleaseFree. Without the last two memory that has been
// freed is used again but not given back.
// With compression, it also calls ReviewDictionaries and SetCompressionLimit, Recompress and CompressIdle where they are due, and
// NextCommand between the commands of one Txn.
//
// # Memory
//
// A key of 16 bytes with a value of 64 takes an entry of 88 bytes and about 9 bytes of its table
// (BenchmarkBytesPerKey). An expiry time takes 8 bytes more, finding it when it has come some 0.2.
package store
