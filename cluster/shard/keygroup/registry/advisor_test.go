package registry

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// advisorRig has an Advisor whose groups a test changes.
type advisorRig struct {
	Advisor
	t       *testing.T
	current *slot.Groups
}

func newAdvisorRig(t *testing.T) *advisorRig {
	r := &advisorRig{t: t}
	r.groups = func() *slot.Groups { return r.current }
	r.scripts.Store(new([]script))
	return r
}

func (r *advisorRig) add(lines ...string) {
	var err error
	r.current, err = r.current.WithLines(lines)
	require.NoError(r.t, err)
}

func keysIn(text string) [][]byte { return bytes.Split([]byte(text), []byte(" ")) }

func TestScriptWithoutProposalStaysOpenUntilAGroupHasItsKeys(t *testing.T) {
	r := newAdvisorRig(t)
	r.ObserveScript("total", keysIn("user:1 7:total"), false)
	r.ObserveScript("scan", keysIn(""), false)
	r.ObserveScript("job", keysIn("jobs:id jobs:1"), false)
	require.Contains(t, r.remedy(r.open(undeclared)), "script total, script scan; such a script needs a hash tag")
	require.Contains(t, describeWithKeys(r.open(undeclared)), `script total (key "7:total"), script scan (the whole keyspace)`)
	require.Equal(t, []string{"jobs jobs:"}, r.allProposals())
	r.add("jobs jobs:")
	require.Len(t, r.open(undeclared), 2)
	r.add("own user: 7:")
	require.Equal(t, "script scan (the whole keyspace)", describeWithKeys(r.open(undeclared)))
}

func TestScriptAcrossTwoGroupsStaysOpen(t *testing.T) {
	r := newAdvisorRig(t)
	r.add("a jobs:1", "b jobs:2")
	r.ObserveScript("move", keysIn("jobs:1 jobs:2"), false)
	require.Len(t, r.open(undeclared), 1)
	require.Empty(t, r.allProposals())
}

func TestAdviceWidensWithEachCall(t *testing.T) {
	r := newAdvisorRig(t)
	require.Contains(t, r.AdviseScript("buy", keysIn("cart:ada:n cart:ada:sum")), "KEYGROUP ADD cart:ada cart:ada: (")
	r.add("cart:ada cart:ada:")
	require.Contains(t, r.AdviseScript("buy", keysIn("cart:bob:n cart:bob:sum")), "KEYGROUP ADD cart:ada cart: cart:ada: (")
}

func TestDeclaredScriptsDoNotCrowdOutOthers(t *testing.T) {
	r := newAdvisorRig(t)
	for i := range 3 * maxScripts {
		r.ObserveScript(fmt.Sprint(i), keysIn("1 2"), true)
	}
	r.ObserveScript("job", keysIn("jobs:id jobs:1"), false)
	require.Len(t, r.open(declared), maxScripts)
	require.Len(t, r.open(undeclared), 1)
}

func TestFullAdvisorRepeatsNoWork(t *testing.T) {
	r := newAdvisorRig(t)
	for i := range maxScripts {
		r.ObserveScript(fmt.Sprint(i), keysIn(fmt.Sprintf("%c%c:a %[1]c%[2]c:b", 'a'+i/8, 'a'+i%8)), false)
	}
	require.Len(t, r.allProposals(), maxScripts)
	keys := keysIn("late:a late:b")
	require.Less(t, testing.AllocsPerRun(10, func() {
		r.ObserveScript("late", keys, false)
		r.allProposals()
	}), 2.0)

	r.add("aa aa:")
	require.NotContains(t, r.allProposals(), "aa aa:")
	r.ObserveScript("late", keys, false)
	require.Contains(t, r.allProposals(), "late late:")
}
