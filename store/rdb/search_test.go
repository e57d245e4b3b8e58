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
func searchFile(items string) string { return searchFileOf(24, items) }

func searchFileOf(version int, items string) string {
	return moduleAuxFile(searchModule, version, items)
}

func moduleAuxFile(module string, version int, items string) string {
	var e Encoder
	m := moduleCodec{name: module, version: version, write: func(e *Encoder, _ *Value) {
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

// afterEpsilon has the items that each version adds to an HNSW field.
var afterEpsilon = map[int]string{26: "", 27: "1", 28: "0 0 1", 29: "8 10240 1"}

func laterSearchSample(version int) string {
	const rule = "  HASH 0 0 0 0 0 1.0 0 0  0 0  "
	return "1 2 near 0 3  h 0 16 0 0 16 2 1 0 0 4 2 0 16 200 10 0.01 " + afterEpsilon[version] + "  f 0 16 0 0 16 0 0 4 0 0  n 0 2 0 0" + rule +
		"other 0 1  s 0 16 0 0 16 2 3 1024 0 4 0 0 0 32 200 0 10 0.01" + rule
}

func TestSearchDefinitionsOfLaterVersions(t *testing.T) {
	for version := range afterEpsilon {
		var rec Record
		require.NoError(t, NewReader(strings.NewReader(searchFileOf(version, laterSearchSample(version))), ReaderOptions{Databases: 1}).Next(&rec))
		var got struct{ Search [][][]byte }
		require.NoError(t, json.Unmarshal(rec.Text, &got), version)
		require.Equal(t, "FT.CREATE near ON HASH PREFIX 0 SCORE 1 LANGUAGE english SCHEMA h VECTOR HNSW 12 TYPE FLOAT32 DIM 4 DISTANCE_METRIC COSINE "+
			"M 16 EF_CONSTRUCTION 200 EF_RUNTIME 10 f VECTOR FLAT 6 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 n NUMERIC", string(bytes.Join(got.Search[0], []byte(" "))))
		require.Contains(t, string(bytes.Join(got.Search[1], []byte(" "))), "s VECTOR SVS-VAMANA")
	}
}

func TestAliasesCannotMultiplyALongName(t *testing.T) {
	items := strings.NewReplacer("shop", strings.Repeat("x", 1<<20), "1 live", "65"+strings.Repeat(" a", 65)).Replace(searchSample)
	var rec Record
	require.NoError(t, NewReader(strings.NewReader(searchFile(items)), ReaderOptions{Databases: 1}).Next(&rec))
	require.Equal(t, KindEnd, rec.Kind)
}

// No layout of the items may stop a load.
func FuzzSearchDefinitions(f *testing.F) {
	f.Add(uint8(24), searchSample)
	f.Add(uint8(24), "1 18446744073709551615 shop")
	f.Add(uint8(29), laterSearchSample(29))
	f.Fuzz(func(t *testing.T, version uint8, items string) {
		r := NewReader(strings.NewReader(searchFileOf(int(version), items)), ReaderOptions{Databases: 1})
		for rec := new(Record); rec.Kind != KindEnd; {
			require.NoError(t, r.Next(rec))
		}
	})
}

func TestSynonymsAndDictionariesBecomeCommands(t *testing.T) {
	const header, trailer = len("REDIS0010"), 9
	indexes := searchFile("1 1 shop 256 1  t 0 1 0 0 0 1.0  HASH 0 0 0 0 0 1.0 0 0  2 sofa 2 g h couch 1 g  0 0")
	last := func(words string) (commands []string, skipped int) {
		file := indexes[:len(indexes)-trailer] + moduleAuxFile(dictionaryModule, dictionaryVersion, words)[header:]
		r := NewReader(strings.NewReader(file), ReaderOptions{Databases: 1, SkippedModule: func(ModuleData) { skipped++ }})
		var got struct{ Search [][][]byte }
		for rec := new(Record); rec.Kind != KindEnd; {
			require.NoError(t, r.Next(rec))
			if rec.Kind == KindAux {
				require.NoError(t, json.Unmarshal(rec.Text, &got))
			}
		}
		for _, argv := range got.Search[1:] {
			commands = append(commands, string(bytes.Join(argv, []byte(" "))))
		}
		return commands, skipped
	}
	const synonyms = "FT._SYNONYMS shop sofa 2 g h couch 1 g"
	commands, skipped := last("2 1 brands 2 Acme 1.0 zenith 1.0")
	require.Equal(t, []string{synonyms, "FT.DICTADD brands Acme zenith"}, commands)
	require.Zero(t, skipped)

	commands, skipped = last("2 2 huge 1 " + strings.Repeat("x", maxWordBytes) + " 1.0 small 1 oak 1.0")
	require.Equal(t, []string{synonyms, "FT.DICTADD small oak"}, commands)
	require.Equal(t, 1, skipped)
}

func FuzzSearchDictionaries(f *testing.F) {
	f.Add("2 1 brands 2 Acme 1.0 zenith 1.0")
	f.Add("1")
	f.Fuzz(func(t *testing.T, items string) {
		r := NewReader(strings.NewReader(moduleAuxFile(dictionaryModule, dictionaryVersion, items)), ReaderOptions{Databases: 1})
		for rec := new(Record); rec.Kind != KindEnd; {
			require.NoError(t, r.Next(rec))
		}
	})
}
