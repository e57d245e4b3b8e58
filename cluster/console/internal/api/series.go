package api

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// seriesPageFactor is how many more rows a page of a time series has than other pages. Its chart shows one page.
const seriesPageFactor = 10

// seriesInfo describes a time series, apart from its samples.
type seriesInfo struct {
	RetentionMs int64        `json:"retention_ms"`
	Labels      [][]string   `json:"labels"`
	Source      *seriesKey   `json:"source,omitempty"` // of the rule that writes to the series
	Rules       []seriesRule `json:"rules"`
}

type seriesKey struct {
	Key  []byte `json:"key"`
	Name string `json:"name"`
}

type seriesRule struct {
	seriesKey          // the destination
	Aggregator  string `json:"aggregator"`
	DurationMs  int64  `json:"duration_ms"`
	AlignmentMs int64  `json:"alignment_ms"`
}

func seriesKeyOf(v resp.Value) seriesKey { return seriesKey{v.Str, abbreviate(v.Str)} }

// readSeries reads a page of samples, newest first. The cursor is the time of the first one.
func readSeries(c *conn, in valueRequest, count int64, page *valuePage) error {
	if _, err := strconv.ParseUint(cmp.Or(in.Cursor, "0"), 10, 63); err != nil {
		return statusError{http.StatusBadRequest, "invalid cursor"}
	}
	info, err := c.do("TS.INFO", string(in.Key))
	if err != nil {
		return err
	}
	page.Unit, page.Columns = "sample", []string{"Timestamp", "Value"}
	page.Series, page.Length = parseSeriesInfo(info)
	count *= seriesPageFactor
	samples, err := c.do("TS.REVRANGE", string(in.Key), "-", cmp.Or(in.Cursor, "+"), "COUNT", decimal(count+1))
	for i, sample := range samples.Elems {
		time := decimal(elem(sample, 0).Int)
		if int64(i) == count {
			page.Next = time
			break
		}
		page.Rows = append(page.Rows, []string{time, elem(sample, 1).Text()})
	}
	return err
}

func parseSeriesInfo(reply resp.Value) (info *seriesInfo, samples int64) {
	info = &seriesInfo{Labels: [][]string{}, Rules: []seriesRule{}}
	for fields := reply.Elems; len(fields) >= 2; fields = fields[2:] {
		switch v := fields[1]; fields[0].Text() {
		case "totalSamples":
			samples = v.Int
		case "retentionTime":
			info.RetentionMs = v.Int
		case "labels":
			for _, label := range v.Elems {
				info.Labels = append(info.Labels, []string{abbreviate(elem(label, 0).Str), abbreviate(elem(label, 1).Str)})
			}
		case "sourceKey":
			if !v.IsNull() {
				info.Source = new(seriesKeyOf(v))
			}
		case "rules":
			for _, r := range v.Elems {
				info.Rules = append(info.Rules, seriesRule{seriesKeyOf(elem(r, 0)), elem(r, 2).Text(), elem(r, 1).Int, elem(r, 3).Int})
			}
		}
	}
	return info, samples
}
