package rdb

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewerVersionNeedsAcceptNewer(t *testing.T) {
	for head, version := range map[string]uint16{"REDIS0018": 18, "REDIS0079": 79, "VALKEY082": 82} {
		file, payload := head+"\x00\x01k\x01v\xff"+noChecksum, appendFooterOf(version, []byte("\x00\x01v"), 0)
		refusal := fmt.Sprintf("version %d: set rdb-version-check relaxed", version)
		_, _, err := readAll(strings.NewReader(file), ReaderOptions{})
		require.ErrorContains(t, err, refusal)
		_, err = ParsePayload(payload, ReaderOptions{})
		require.ErrorContains(t, err, refusal)
		require.ErrorIs(t, err, ErrPayloadFooter)
		require.True(t, Newer(string(payload)))

		var warnings []string
		o := ReaderOptions{AcceptNewer: true, Warn: func(text string) { warnings = append(warnings, text) }}
		items, _, err := readAll(strings.NewReader(file), o)
		require.NoError(t, err)
		require.Equal(t, []item{{Kind: KindKey, Key: "k", Val: "v"}}, items)
		v, err := ParsePayload(payload, o)
		require.NoError(t, err)
		require.Equal(t, "v", string(v.Payload))
		require.Len(t, warnings, 2, "one for the file and one for the payload")
		require.Contains(t, warnings[0], fmt.Sprint("RDB version ", version))
	}
}

func TestEveryUnknownTypeAndOpcodeIsRefusedByName(t *testing.T) {
	between := func(b, low, high int) bool { return b >= low && b <= high }
	for _, c := range []struct {
		head    string
		version uint16
		reads   func(b int) bool
		names   map[int]string
	}{
		{"REDIS0017", 17, func(b int) bool { return between(b, 22, 35) || b == opNoEvict || b == opHashTemplate }, redisRefusals},
		{"REDIS0023", 23, func(b int) bool { return between(b, 22, 35) || b == opNoEvict || b == opHashTemplate }, redisRefusals},
		{"VALKEY081", 81, func(b int) bool { return b == 22 }, valkeyRefusals},
		{"VALKEY090", 90, func(b int) bool { return b == 22 }, valkeyRefusals},
	} {
		newer := c.version == 23 || c.version == 90
		for b := range 256 {
			if b <= 21 && b != 6 && b != 8 || b >= opSlotInfo && b != opFunctionOld || c.reads(b) {
				continue
			}
			want, named := c.names[b]
			if !named && newer {
				want = fmt.Sprintf("unknown type or opcode %d in RDB version %d", b, c.version)
			} else if !named {
				want = fmt.Sprint("Unknown RDB encoding type ", b)
			}
			record := string([]byte{byte(b)})
			tails := []string{"\x01k\x01v\xff" + noChecksum, "\xc7", ""} // an opcode need not be followed by a key
			if named {
				tails = tails[:1]
			}
			for _, tail := range tails {
				items, _, err := readAll(strings.NewReader(c.head+record+tail), ReaderOptions{AcceptNewer: true, SkipModuleKeys: true})
				require.ErrorContains(t, err, want, c.head)
				require.Empty(t, items)
				_, damaged := errors.AsType[*CorruptError](err)
				require.Equal(t, !named && !newer, damaged, "a node may replace a damaged file: %v", err)
			}
			if b < opNoEvict {
				_, err := ParsePayload(appendFooterOf(c.version, []byte(record+"\x01v"), 0), ReaderOptions{AcceptNewer: true})
				require.ErrorContains(t, err, want, c.head)
			}
		}
	}
}

var (
	redisRefusals = map[int]string{
		6: "Pre-release module", 36: "gcra", 243: "key metadata", 246: "Pre-release function",
	}
	valkeyRefusals = map[int]string{6: "Pre-release module", 23: "path-hash", 242: "inline commands", 243: "slot migration", 246: "Pre-release function"}
)

func TestNoEvictFlagAppliesToTheNextKey(t *testing.T) {
	const keys = "\xf9\x05\xf1\x00\x01a\x01v\x00\x01b\x01v\xff"
	items, _, err := readAll(strings.NewReader("REDIS0017"+keys+noChecksum), ReaderOptions{})
	require.NoError(t, err)
	require.Equal(t, []item{{Key: "a", Val: "v", Attributes: Attributes{Usage: UsageFreq, Freq: 5, Blessed: true}}, {Key: "b", Val: "v"}}, items)

	_, _, err = readAll(strings.NewReader("REDIS0012"+keys+noChecksum), ReaderOptions{})
	require.ErrorContains(t, err, "Unknown RDB encoding type 241")
}
