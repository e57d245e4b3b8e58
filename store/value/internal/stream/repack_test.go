package stream

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// addresses maps each pointer, slice and string that v reaches to its path. It skips blocks, which are in the arena.
func addresses(v reflect.Value, path string, found map[uintptr]string) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "pack" && name != "owner" && (name != "items" || !v.FieldByName("pooled").Bool()) {
				addresses(v.Field(i), path+"."+name, found)
			}
		}
	case kind == reflect.Pointer && !v.IsNil() && found[v.Pointer()] == "":
		found[v.Pointer()] = path
		addresses(v.Elem(), path, found)
	case kind == reflect.String && v.Len() > 0:
		found[v.Pointer()] = path
	case kind == reflect.Slice && v.Len() > 0:
		found[v.Pointer()] = path
		for i := range v.Len() {
			addresses(v.Index(i), path, found)
		}
	}
}

func TestRepackMovesEverythingOnTheHeap(t *testing.T) {
	old, group, producer := New(), []byte("group"), []byte("producer")
	g := old.CreateGroup(group, ID{}, 0)
	consumer, _ := g.CreateConsumer([]byte("consumer"), 0)
	const entries = 3 * pageItems
	message := func(i uint64) []byte { return fmt.Append(nil, "message", i) }
	for i := range uint64(entries) {
		id := ID{Ms: i + 1}
		old.Append(id, [][]byte{group, group}, &Limits{NodeEntries: 10})
		old.EditDedup(DedupWindow{Seconds: 1, Messages: entries}).Record(producer, message(i), id)
		g.Put(Pending{ID: id, Owner: consumer})
	}
	g.Release(ID{Ms: 1}, 1)

	before, after := map[uintptr]string{}, map[uintptr]string{}
	s := Repack(old)
	addresses(reflect.ValueOf(old), "stream", before)
	addresses(reflect.ValueOf(s), "stream", after)
	require.Len(t, after, len(before), "the three indexes share each record")
	for address, path := range after {
		require.Empty(t, before[address], "%s was not moved", path)
	}

	s.CheckMem()
	require.Equal(t, 1, s.Group(group).Released())
	for i := range uint64(entries) {
		id, _ := s.Dedup().Lookup(producer, message(i), 0)
		require.Equal(t, ID{Ms: i + 1}, id)
	}
}
