package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestManyDatabasesCountAsUsedMemoryUntilTheyAreEmpty(t *testing.T) {
	const databases, stripes, fullPartBytes = 100, 4, tableBytes * slot.Count / 4
	key, other := []byte("{k}1"), []byte("{k}2")
	inEachDB := func(f func(*Txn)) func(*Txn) {
		return func(x *Txn) {
			for range x.EachDB {
				f(x)
			}
		}
	}
	for name, remove := range map[string]func(*Txn){
		"delete": inEachDB(func(x *Txn) { x.Delete(key) }),
		"rename": inEachDB(func(x *Txn) {
			x.Rename(key, other)
			require.True(t, x.Delete(other))
		}),
		"expire": func(x *Txn) { x.Advance(3000); x.ActiveExpire(1 << 20) },
		"flush":  func(x *Txn) { x.FlushAll() },
	} {
		t.Run(name, func(t *testing.T) {
			s, err := New(Options{Databases: databases, Stripes: stripes})
			require.NoError(t, err)
			defer s.Close()
			run := func(f func(*Txn)) {
				var x Txn
				x.BeginAll(s, 1000)
				defer x.End()
				f(&x)
				x.Reclaim(1 << 20)
				x.Check()
			}
			for range 2 {
				run(inEachDB(func(x *Txn) {
					x.SetString(key, key, 2000)
					// Give the part the size that it has after keys in all of its slots.
					_, st := x.tableOf(slot.Of(key))
					for p := st.parts[x.space].Load().slotted(); len(p.tables) < slot.Count/stripes; {
						s.growPart(st, p)
					}
				}))
				require.Greater(t, s.UsedBytes(), (databases-exemptDatabases)*fullPartBytes)
				run(remove)
				require.Zero(t, s.TotalKeys())
				require.Zero(t, s.UsedBytes())
			}
		})
	}
}
