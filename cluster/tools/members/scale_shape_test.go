package members

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheOperatorChangesTheDeclaredReplicas(t *testing.T) {
	s := &scaling{ScaleOptions: ScaleOptions{Shards: 4, Replicas: AllNodes}, shape: ShapeStatus{Shape: Shape{3, 1, 0}}}
	require.Equal(t, Shape{4, 1, 0}, s.reached(7))
	require.Equal(t, Shape{4, 1, 5}, s.reached(13))
	s.Replicas = 0
	require.Equal(t, Shape{4, 0, 0}, s.reached(4))
}
