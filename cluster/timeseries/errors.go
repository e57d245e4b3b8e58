package timeseries

import (
	"errors"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/series"
)

// Clients match these texts, so they are those of Redis, including the few that lack an error code.
const (
	tsdb resp.Error = "ERR TSDB: "

	errNoKey     = tsdb + "the key does not exist"
	errNotSeries = tsdb + "the key is not a TSDB key"
	errWrongType = "ERR " + resp.ErrWrongType
	errDuplicate = tsdb + "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, " +
		"or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM"
	errTimestamp  = tsdb + "invalid timestamp"
	errAggregator = tsdb + "Unknown aggregation type"

	// ErrHiddenKey refuses a label query that selects a key which the user may not read.
	ErrHiddenKey resp.Error = "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter"
	// errArity stands for the command's own arity error.
	errArity resp.Error = "ERR wrong number of arguments"
)

var errEmptyBuckets = tsdb + resp.Error("EMPTY would add more than "+strconv.Itoa(series.MaxEmptyBuckets)+
	" values; use a shorter range, a longer bucket or COUNT")

// errorOf returns the reply for an error of package series.
func errorOf(err error) resp.Error {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, series.ErrTooOld):
		return tsdb + "Timestamp is older than retention"
	case errors.Is(err, series.ErrDuplicate):
		return errDuplicate
	case errors.Is(err, series.ErrTooManyBuckets):
		return errEmptyBuckets
	}
	return tsdb + resp.Error(err.Error())
}
