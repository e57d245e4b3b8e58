// Package ft is the node-local part of search: index definitions, the indexes, queries and their replies. It starts no goroutines,
// but can borrow those of a Pool. It knows neither the store nor the cluster.
//
// An Index is a list of segments in write order. Only the last one grows. A deletion clears a bit, and Maintain rewrites and merges
// segments. A query reads a snapshot of the list, and takes locks only for short steps.
//
// A query over several shards has three steps: sum Index.Stats if the Request needs them, call Index.Run on each shard, and pass the
// results to Request.Merge. A Stream repeats the last two for each Window of a cursor. All errors of queries are of type resp.Error.
package ft
