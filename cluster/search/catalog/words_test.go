package catalog

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func after(t *testing.T, c Catalog, lines ...string) Catalog {
	for _, line := range lines {
		argv := bytes.Fields([]byte(line))
		var err error
		c, err = c.Apply(string(argv[0]), argv[1:])
		require.NoError(t, err, line)
	}
	return c
}

func TestSynonymsBelongToTheirIndexButNotToItsDigest(t *testing.T) {
	plain := after(t, Catalog{}, "FT.CREATE a SCHEMA t TEXT", "FT.ALIASADD live a")
	c := after(t, plain, "FT.SYNUPDATE live g sofa couch")
	require.Equal(t, plain.Find("a").Digest, c.Find("a").Digest)
	require.False(t, plain.HasWords())
	require.NotEmpty(t, plain.Replaced(c), "the change needs access to the index")
	require.Empty(t, c.Replaced(after(t, c, "FT.SYNUPDATE a g Couch")))

	require.True(t, c.Find("a").Synonyms.Equal(after(t, c, "FT.ALTER a SCHEMA ADD n NUMERIC").Find("a").Synonyms))
	require.False(t, after(t, c, "FT.DROPINDEX a", "FT.CREATE a SCHEMA t TEXT").HasWords())
}

func TestCommandsToCarrySynonymsAndDictionaries(t *testing.T) {
	index := after(t, Catalog{}, "FT.CREATE a SCHEMA t TEXT")
	all := []Catalog{
		{}, index, after(t, index, "FT.SYNUPDATE a g x y"), after(t, index, "FT.SYNUPDATE a h x y"),
		after(t, Catalog{}, "FT.DICTADD d x y"), after(t, Catalog{}, "FT.DICTADD d x z"), after(t, index, "FT.DICTADD e x"),
	}
	for _, from := range all {
		for _, to := range all {
			server := from
			for _, argv := range from.CommandsTo(to) {
				server = after(t, server, strings.Join(argv, " "))
			}
			require.Equal(t, string(to.Encode()), string(server.Encode()))
		}
	}
	both := all[4].With(all[6])
	require.Equal(t, all[4].Encode(), both.NamedIn(all[5]).Encode())
}

func TestWordsBeyondTheLimitAreSkippedWithoutTheirIndex(t *testing.T) {
	c := after(t, Catalog{}, "FT.CREATE a SCHEMA t TEXT", "FT.DICTADD d x")
	huge := bytes.Repeat([]byte("w"), MaxBytes)
	for name, args := range map[string][][]byte{"FT.DICTADD": {[]byte("d"), huge}, synonymsCommand: {[]byte("a"), huge, []byte("1"), []byte("g")}} {
		_, err := c.Apply(name, args)
		require.ErrorContains(t, err, "limit")

		encoded := c.Encode()
		extra := EncodeChange(name, append([][]byte{[]byte(name)}, args...))
		extra = extra[bytes.IndexByte(extra, '[') : len(extra)-1]
		decoded, err := Decode(bytes.Join([][]byte{encoded[:len(encoded)-1], []byte(","), extra, []byte("]")}, nil))
		require.ErrorContains(t, err, "limit")
		require.Equal(t, encoded, decoded.Encode())
	}
}

// Applications load their words with one command for each group, and a restart replays those commands.
func TestASmallChangeDoesNotCopyAllWords(t *testing.T) {
	var words strings.Builder
	for i := range 50_000 {
		fmt.Fprint(&words, " w", i)
	}
	c := after(t, Catalog{}, "FT.CREATE a SCHEMA t TEXT", "FT.SYNUPDATE a g"+words.String(), "FT.DICTADD d"+words.String())
	for _, line := range []string{"FT.SYNUPDATE a h w2x w3x", "FT.DICTADD d w2x", "FT.DICTDEL d w2"} {
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		after(t, c, line)
		runtime.ReadMemStats(&end)
		require.Less(t, end.TotalAlloc-start.TotalAlloc, uint64(200<<10), line)
	}
}
