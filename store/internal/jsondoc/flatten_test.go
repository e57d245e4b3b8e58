package jsondoc

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlattenedDocumentsMatchModel(t *testing.T) {
	oversized := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 2))
		m := &model{kind: Array, names: make([]string, 3), children: []*model{{kind: Array}, {kind: Object}, randomModel(r, 1)}}
		e := Editor{Doc: mustParse(t, m.String())}
		for step := 0; step < 30 && e.Doc.Flattens(); step++ {
			if payload, ok := e.Doc.Flatten(nil); ok && r.IntN(2) == 0 {
				flat, tree := Packed(payload), e.Doc.Root()
				require.True(t, flat.Equal(tree) && flat.Hash() == tree.Hash() && textOf(flat) == textOf(tree), "seed %d", seed)
				e.Doc.Load(payload)
				if len(payload) > maxInline {
					oversized++
				}
			}
			editRandomly(t, r, m, &e)
			root := e.Doc.Root()
			require.True(t, m.String() == textOf(root), "seed %d", seed)
			require.Equal(t, root.DocumentBytes(), root.MemBytes(), "seed %d: a block has leaked", seed)
		}
	}
	require.Greater(t, oversized, 100)
}

func TestEditMovesAFlattenedDocumentBackToChunks(t *testing.T) {
	payload, ok := mustParse(t, `[1,"`+strings.Repeat("a", maxInline+1)+`"]`).Flatten(nil)
	require.True(t, ok)
	e := Editor{Doc: new(Doc)}
	e.Doc.Load(payload)
	e.Set(Location{}.with(key{index: 0}), Node{b: []byte{tagTrue}})
	require.True(t, e.Doc.Root().isLarge())
}

func TestFlattenRefusesWhatWouldSlowDownReads(t *testing.T) {
	for _, text := range []string{`"` + strings.Repeat("a", maxFlatBytes) + `"`, `{"a":[` + strings.Repeat("true,", maxInline) + `1]}`} {
		doc := mustParse(t, text)
		require.True(t, doc.Flattens())
		_, ok := doc.Flatten(nil)
		require.False(t, ok)
	}
}
