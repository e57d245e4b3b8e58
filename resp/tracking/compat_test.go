package tracking_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/tracking"
)

// Client is comparable in the released API.
func TestClientIsComparable(t *testing.T) {
	require.True(t, reflect.TypeFor[tracking.Client]().Comparable())
}
