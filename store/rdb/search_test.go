package rdb

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// searchFile returns a file whose search record has the integers, doubles and strings in items.
func searchFile(items string) string {
	var e Encoder
	m := moduleCodec{name: searchModule, version: 24, write: func(e *Encoder, _ *Value) {
		for _, item := range strings.Fields(items) {
			if n, err := strconv.ParseUint(item, 10, 64); err == nil {
				e.moduleUint(n)
			} else if f, err := strconv.ParseFloat(item, 64); err == nil {
				e.moduleDouble(f)
			} else {
				e.moduleString([]byte(item + "\x00"))
			}
		}
	}}
	m.writeValue(&e, nil)
	return "REDIS0010\xf7" + string(e.buf) + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
}

const searchSample = "1 1 shop 8 2  t 1 $.t 1 3 0 0 2.5  v 0 16 0 0 16 2 1 0 0 4 2 0 100 16 200 10  JSON 1 p: 0 0 0 0 1.0 9 0  1 der  0 1 live"

func TestSearchDefinitionsBecomeCommands(t *testing.T) {
	var rec Record
	require.NoError(t, NewReader(strings.NewReader(searchFile(searchSample)), ReaderOptions{Databases: 1}).Next(&rec))
	var got struct{ Search [][][]byte }
	require.NoError(t, json.Unmarshal(rec.Text, &got))
	require.Equal(t, "FT.CREATE shop ON JSON PREFIX 1 p: SCORE 1 LANGUAGE german STOPWORDS 1 der SCHEMA $.t AS t TEXT WEIGHT 2.5 SORTABLE NOSTEM "+
		"v VECTOR HNSW 12 TYPE FLOAT32 DIM 4 DISTANCE_METRIC COSINE M 16 EF_CONSTRUCTION 200 EF_RUNTIME 10", string(bytes.Join(got.Search[0], []byte(" "))))
	require.Equal(t, "FT.ALIASADD live shop", string(bytes.Join(got.Search[1], []byte(" "))))
}

func TestAliasesCannotMultiplyALongName(t *testing.T) {
	items := strings.NewReplacer("shop", strings.Repeat("x", 1<<20), "1 live", "65"+strings.Repeat(" a", 65)).Replace(searchSample)
	var rec Record
	require.NoError(t, NewReader(strings.NewReader(searchFile(items)), ReaderOptions{Databases: 1}).Next(&rec))
	require.Equal(t, KindEnd, rec.Kind)
}

// No layout of the items may stop a load.
func FuzzSearchDefinitions(f *testing.F) {
	f.Add(searchSample)
	f.Add("1 18446744073709551615 shop")
	f.Fuzz(func(t *testing.T, items string) {
		r := NewReader(strings.NewReader(searchFile(items)), ReaderOptions{Databases: 1})
		for rec := new(Record); rec.Kind != KindEnd; {
			require.NoError(t, r.Next(rec))
		}
	})
}
