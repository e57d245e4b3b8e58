package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAblationNamesAreComplete(t *testing.T) {
	names, bits := Ablations()
	require.Equal(t, ablationEnd, Ablation(1)<<len(names))
	require.Equal(t, bits[len(bits)-1]<<1, ablationEnd)
}
