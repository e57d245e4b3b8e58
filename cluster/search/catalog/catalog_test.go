package catalog

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzCommands(f *testing.F) {
	f.Add([]byte("FT.CREATE a SCHEMA t TEXT;FT.ALIASADD b a;FT.ALTER b SCHEMA ADD n NUMERIC;_FT._DROPINDEXIFX b;FT._RESTORE [[]]"))
	f.Add([]byte("FT.CREATE a SCHEMA t TEXT;FT.SYNUPDATE a g X y;FT.SYNUPDATE a h y;FT.DICTADD d b A b;FT.DICTDEL d b;FT._SYNONYMS a x 1 g"))
	f.Fuzz(func(t *testing.T, script []byte) {
		var c Catalog
		for line := range bytes.SplitSeq(script, []byte(";")) {
			argv := bytes.Split(line, []byte(" "))
			replayed, _ := c.Replay(EncodeChange(string(argv[0]), argv[1:]))
			c, _ = c.Apply(string(argv[0]), argv[1:])
			require.Equal(t, c.Encode(), replayed.Encode())
			decoded, err := Decode(c.Encode())
			require.NoError(t, err)
			require.Empty(t, c.CommandsTo(decoded))
			require.Equal(t, c.definitionBytes(), decoded.definitionBytes())
		}
	})
}
