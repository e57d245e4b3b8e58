// Package series is the time series data type: compressed samples, compaction rules, range queries and the index of labels. It
// does no I/O and knows neither the keyspace nor the protocol. Nothing in it is safe for concurrent use: the stripe of a series'
// key guards the series.
//
// Products are converted with float64() before they are added. That prevents fused operations, so that a primary and its replica
// compute the same buckets on different processors.
package series
