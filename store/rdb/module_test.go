package rdb

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// moduleBody is the id of the type "scdtype00" and one item of each kind.
	moduleBody = "\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x00" + "\x02\x01" + "\x01\x05" + "\x03abcd" + "\x04abcdefgh" + "\x05\x02hi" + "\x00"
	moduleFile = "REDIS0010\xf7" + moduleBody + "\xfe\x00" + "\xfc\x01\x01\x01\x01\x01\x01\x00\x00\x07\x03doc" + moduleBody +
		"\x00\x01k\x01v" + "\xf7" + moduleBody + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
)

func readModuleFile(file string, skipKeys bool) (log []string, err error) {
	r := NewReader(strings.NewReader(file), ReaderOptions{Databases: 1, SkipModuleKeys: skipKeys, SkippedModule: func(m ModuleData) {
		log = append(log, fmt.Sprintf("skipped %s %q %t", m.Module, m.Key, m.IsKey))
	}})
	for rec := new(Record); rec.Kind != KindEnd; {
		if err := r.Next(rec); err != nil {
			return log, err
		}
		if rec.Kind == KindKey {
			log = append(log, fmt.Sprintf("%s=%s expires %d", rec.Key, rec.Value.Payload, rec.ExpireAt))
		}
	}
	return log, nil
}

func TestModuleKeysAreSkippedOnlyOnRequest(t *testing.T) {
	const aux = `skipped scdtype00 "" false`
	log, err := readModuleFile(moduleFile, false)
	require.ErrorIs(t, err, ErrModuleValue)
	require.Equal(t, []string{aux}, log)

	log, err = readModuleFile(moduleFile, true)
	require.NoError(t, err)
	require.Equal(t, []string{aux, `skipped scdtype00 "doc" true`, "k=v expires 0", aux}, log)
}

func TestEmptyAuxiliaryRecordsAreNotReported(t *testing.T) {
	const id, when = "\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x00", "\x02\x01"
	for items, reports := range map[string]int{"": 0, "\x02\x00": 0, "\x02\x01": 1, "\x02\x00\x05\x00": 1} {
		log, err := readModuleFile("REDIS0010\xf7"+id+when+items+"\x00\xff\x00\x00\x00\x00\x00\x00\x00\x00", false)
		require.NoError(t, err)
		require.Len(t, log, reports, "%q", items)
	}
}

func TestModuleItemsRoundTrip(t *testing.T) {
	var e Encoder
	e.moduleUint(1 << 40)
	e.moduleDouble(-0.1)
	e.moduleString([]byte("17"))
	e.beginModuleString(2)
	e.Raw([]byte("ab"))
	e.moduleDouble(1)

	r := moduleReader{d: newPayloadDecoder(e.buf)}
	require.Equal(t, "1099511627776 -0.1 17 ab", fmt.Sprintf("%v %v %s %s", r.uint(), r.double(), string(r.string()), r.string()))
	require.NoError(t, r.err)
	require.Zero(t, r.uint())
	require.Empty(t, r.string())
	require.ErrorContains(t, r.err, "an item of type 4 instead of 2")
}

func TestDamagedModuleDataIsRefused(t *testing.T) {
	for n := range len(moduleFile) {
		_, err := readModuleFile(moduleFile[:n], true)
		require.Error(t, err, "cut at %d", n)
	}
	_, err := readModuleFile(strings.Replace(moduleFile, "\x03abcd", "\x06abcd", 1), true)
	require.ErrorContains(t, err, "unknown item type 6")
}

func FuzzModuleData(f *testing.F) {
	f.Add(moduleFile)
	f.Fuzz(func(t *testing.T, file string) {
		if _, err := readModuleFile(file, false); err == nil {
			_, err = readModuleFile(file, true)
			require.NoError(t, err, "skipping keys accepts more files, not fewer")
		}
	})
}

func TestSearchKeysAndValkeysTimeSeriesAreRefused(t *testing.T) {
	for _, name := range []string{"TSDB-TYPE", "ft_index0"} {
		var e Encoder
		m := moduleCodec{name: name, version: 1, write: func(e *Encoder, _ *Value) { e.moduleUint(1) }}
		m.writeValue(&e, nil)
		_, err := readModuleFile("REDIS0010\xfe\x00\x07\x01k"+string(e.buf)+"\xff\x00\x00\x00\x00\x00\x00\x00\x00", false)
		require.ErrorIs(t, err, ErrModuleValue)
		require.ErrorContains(t, err, name)
	}
}
