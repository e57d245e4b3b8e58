package api

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/glob"
)

// drawsPerStep bounds a pipeline of RANDOMKEY, so that the node serves other clients between the steps.
const drawsPerStep = 50

// randomSample lets the Memory page estimate the keys that its scan has not reached. The scan itself is not representative: it goes
// slot by slot, and a hash tag can put most of the data into one slot.
type randomSample struct {
	Draws     int       `json:"draws"`
	Keys      []keyInfo `json:"keys"`       // the draws that match the request, with repetitions
	TotalKeys int64     `json:"total_keys"` // of the database
	DataBytes int64     `json:"data_bytes"` // of all databases; 0 if the user may not run INFO
}

// drawSample makes no draws if the node refuses DBSIZE or RANDOMKEY. REQUIRES: c has selected the database.
func drawSample(c *conn, in keysRequest, draws int, mayRead func([]byte) bool) (*randomSample, error) {
	totals, err := c.pipeline([]string{"DBSIZE"}, []string{"INFO", "memory"})
	if err != nil {
		return nil, err
	}
	sample := &randomSample{TotalKeys: totals[0].Int, DataBytes: number(resp.ParseInfo(totals[1].Text())["used_memory_dataset"])}
	var names [][]byte
	for more := sample.TotalKeys > 0; more && sample.Draws < draws; {
		replies, err := c.pipeline(slices.Repeat([][]string{{"RANDOMKEY"}}, min(draws-sample.Draws, drawsPerStep))...)
		if err != nil {
			return nil, err
		}
		for _, key := range replies {
			if key.Err() != nil || key.IsNull() {
				more = false
				break
			}
			sample.Draws++
			if mayRead(key.Str) && glob.Match(cmp.Or(in.Match, "*"), key.Str) {
				names = append(names, key.Str)
			}
		}
	}
	keys, err := describe(c, names, true)
	sample.Keys = slices.DeleteFunc(keys, func(k keyInfo) bool { return k.Memory == 0 || in.Type != "" && k.Type != in.Type })
	return sample, err
}
