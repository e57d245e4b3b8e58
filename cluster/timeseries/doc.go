// Package timeseries is the family of time series commands, whose replies follow Redis 8.8. It also has the parts of label queries
// that need no other node: package search runs those.
package timeseries
