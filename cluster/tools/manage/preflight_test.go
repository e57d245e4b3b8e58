package manage

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPreflightNeedsThePasswordOnlyFromTheNewNode(t *testing.T) {
	const refused = "handshake failed: the new node needs masterauth"
	facts := []Fact{{Addr: "new", Enabled: true, ID: "a", Known: 1}, {Addr: "member", Enabled: true, ID: "b", Known: 3, Member: true}}
	problems := func(fromNew, fromMember string) []Problem {
		return Preflight(facts, []Reach{{From: 0, To: 1, Client: "ok", Bus: fromNew}, {From: 1, To: 0, Client: "ok", Bus: fromMember}})
	}
	require.Empty(t, problems("ok", refused))
	require.Len(t, problems("ok", "handshake failed: protected mode"), 1)
	require.Len(t, problems(refused, "ok"), 1)
	require.Len(t, problems(refused, refused), 2)
	require.Contains(t, fmt.Sprint(problems("handshake failed", "ok")), "same masterauth")
}
