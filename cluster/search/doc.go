// Package search serves the FT commands. It derives one node's indexes from its keys, keeps their definitions in the journal or the
// shared state, and gathers answers that cover every slot exactly once. Package ft has the indexes and the query language.
//
// It also runs the label queries of time series, such as TS.MRANGE; see series.go. They share call.gather, call.withMemory,
// call.admitResult and call.awaitCommit with the FT commands, and package timeseries computes their results.
//
// # The search group
//
// With its subpackages, this package owns all of search. It must not import the recovery or tools group, or cluster/node.
package search
