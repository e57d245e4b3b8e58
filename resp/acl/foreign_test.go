package acl

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRulesOfOtherServers(t *testing.T) {
	const get, transfer, jsonSet, cursor = 0, 2, 3, 4
	l := NewList()
	l.SetCatalog(NewCatalog([]string{"read"}, []Command{
		{Name: "get", ID: get}, {Name: "cluster", ID: 1}, {Name: "cluster|transferslots", ID: transfer}, {Name: "json.set", ID: jsonSet},
		{Name: "ft.cursor", ID: cursor},
	}))
	for rules, allowed := range map[string][]int{
		"+@all -@search -@timeseries -ft.config|set -vadd -ts.add":            {get, transfer, jsonSet},
		"-@all +@search +ft.search +ft.config|get +_ft.debug +json.resp +get": {get, cursor},
		"-@all +cluster|syncslots":                                            {transfer},
		"+@all -cluster|syncslots -@json -ft.cursor|del":                      {get},
	} {
		_, err := l.Load("users.acl", "user u on "+rules)
		require.NoError(t, err)
		s := l.Get("u").User().Selectors()[0]
		assert.Equal(t, rules, s.Commands(), "ACL SAVE keeps the rules")
		var got []int
		for _, id := range []int{get, transfer, jsonSet, cursor} {
			if s.MayRun(id, nil) {
				got = append(got, id)
			}
		}
		assert.Equal(t, allowed, got, rules)
	}
	for _, typo := range []string{"-json.sett", "-@serch", "-@", "-ft.", "-vad", "+cluster|syncslot", "-json.set|x", "+ft.a b"} {
		_, err := l.SetUser("u", []string{typo})
		assert.ErrorIs(t, err, ErrUnknown, typo)
	}
}
