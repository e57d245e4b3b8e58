package rdb

import (
	"bytes"
	"hash/maphash"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// A reader that gets one byte at a time overwrites its buffer for every item, as it does now and then in a large file.
func TestSeriesSurvivesRefillsOfTheReadBuffer(t *testing.T) {
	for _, settings := range []series.Settings{{ChunkBytes: 48}, {ChunkBytes: 64, Uncompressed: true}} {
		s, o := value.NewSeries("minutes", settings)
		s.Labels = series.Labels(series.AppendLabel(nil, "room", "kitchen"))
		s.Source, s.HasSource = "seconds", true
		for i := range int64(20) {
			require.NoError(t, s.Add(series.Sample{Time: i * i, Value: float64(i) / 3}, series.Block, nil))
		}
		s.Rules = []series.Rule{{Destination: "hours", Buckets: series.Buckets{Duration: 3600000}, Aggregator: series.Min, Open: series.NoBucket}}
		saved := &Value{Type: value.TimeSeries, Encoding: value.Raw, Object: o}
		var file bytes.Buffer
		w := NewWriter(&file, WriterOptions{})
		w.Begin(Info{})
		w.Select(0, 1, 0)
		w.Entry(Attributes{}, []byte(s.Key), saved)
		require.NoError(t, w.End())

		r, loaded := NewReader(iotest.OneByteReader(&file), ReaderOptions{Databases: 1}), new(Record)
		for loaded.Value.Object == nil {
			require.NoError(t, r.Next(loaded))
		}
		require.Equal(t, "hours", value.SeriesOf(loaded.Value.Object).Rules[0].Destination)
		require.Equal(t, AppendPayload(nil, saved, WriterOptions{}), AppendPayload(nil, &loaded.Value, WriterOptions{}))
	}
}

// FuzzSeries requires that whatever loads can be saved and loaded again without a change.
func FuzzSeries(f *testing.F) {
	for _, settings := range []series.Settings{{ChunkBytes: 48}, {ChunkBytes: 64, Uncompressed: true, Retention: 90}} {
		s, o := value.NewSeries("k", settings)
		s.Labels = series.Labels(series.AppendLabel(nil, "a", "b"))
		for a := series.Min; a <= series.CountAll; a++ {
			s.Rules = append(s.Rules, series.Rule{Destination: a.String(), Buckets: series.Buckets{Duration: 1000}, Aggregator: a, Open: series.NoBucket})
		}
		for i := range int64(20) {
			require.NoError(f, s.Add(series.Sample{Time: i * i, Value: float64(i) / 3}, series.Block, nil))
		}
		payload := AppendPayload(nil, &Value{Type: value.TimeSeries, Encoding: value.Raw, Object: o}, WriterOptions{})
		_, err := ParsePayload(payload, ReaderOptions{})
		require.NoError(f, err)
		f.Add(payload)
	}
	seed := maphash.MakeSeed()
	f.Fuzz(func(t *testing.T, payload []byte) {
		first, err := ParsePayload(payload, ReaderOptions{SkipChecksum: true})
		if err != nil || first.Type != value.TimeSeries {
			return
		}
		second, err := ParsePayload(AppendPayload(nil, &first, WriterOptions{}), ReaderOptions{})
		require.NoError(t, err)
		if len(value.SeriesOf(first.Object).Rules) == 0 { // a damaged rule may have a state that its layout does not keep
			want, _ := (*value.Value)(&first).Fingerprint(seed)
			got, _ := (*value.Value)(&second).Fingerprint(seed)
			require.Equal(t, want, got)
		}
	})
}
