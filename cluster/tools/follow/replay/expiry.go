package replay

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// ForPlainClient rewrites steps for a target that refuses CLIENT IMPORT-STREAM. It replaces with a copy from the source each step
// that only a replica can apply, and each step whose data may carry an expiry time that Expiries does not see.
func ForPlainClient(steps []Step) (plain []Step) {
	for _, s := range steps {
		if s.Argv != nil && (slices.Contains(hidesExpiry, s.Argv[0]) || s.Argv[0] == "XADD" && slices.ContainsFunc(s.Argv[2:], isIdempotenceOption)) {
			s.Argv = nil
		}
		plain = append(plain, Step{Key: s.Key, Argv: s.Argv})
		if s.Move != nil {
			plain = append(plain, Step{Key: s.Move.To})
		}
	}
	return plain
}

var hidesExpiry = []string{"RESTORE", "SADDEX", "SPEXPIREAT", "SPERSIST"}

func isIdempotenceOption(word string) bool {
	return strings.EqualFold(word, "IDMP") || strings.EqualFold(word, "IDMPAUTO")
}

// filter is a Bloom filter of 1 MiB with one hash function.
type filter [1 << 20]byte

func (f *filter) locate(key string) (*byte, byte) {
	h := maphash.String(seed, key)
	return &f[h>>3%uint64(len(f))], 1 << (h & 7)
}

func (f *filter) add(key string) {
	b, bit := f.locate(key)
	*b |= bit
}

func (f *filter) has(key string) bool {
	b, bit := f.locate(key)
	return *b&bit != 0
}

// Expiries remembers which keys may have had an expiry time. The target runs a command later than the source did, so such a key
// or element may have expired in between, and the command would then have a different result.
type Expiries struct{ keys, fields filter }

// Note records a key that is copied to the target.
func (x *Expiries) Note(rec *rdb.Record) {
	if rec.ExpireAt != 0 {
		x.keys.add(string(rec.Key))
	}
	if rec.Value.TimedFields() || rec.Value.TimedMembers() {
		x.fields.add(string(rec.Key))
	}
}

// Probes records a step, and returns the commands to run on the target just before it. If Expired holds for one of their replies,
// the step's result cannot be trusted.
func (x *Expiries) Probes(s Step) (probes [][]string) {
	timedFields := x.fields.has(s.Key.Name)
	if (timedFields || x.keys.has(s.Key.Name)) && !overwrites(s.Argv) {
		probes = append(probes, []string{"PEXPIRETIME", s.Key.Name})
		if fields := fieldsRead(s.Argv); timedFields && len(fields) > 0 {
			probes = append(probes, append([]string{"HPEXPIRETIME", s.Key.Name, "FIELDS", strconv.Itoa(len(fields))}, fields...))
		}
		if timedFields && s.Argv[0] == "SADD" { // it keeps the time of a member that exists
			probes = append(probes, append([]string{"SPEXPIRETIME", s.Key.Name, "MEMBERS", strconv.Itoa(len(s.Argv) - 2)}, s.Argv[2:]...))
		}
	}
	// Apart from SET and RESTORE, every command that sets an expiry time has EX in its name.
	switch name := s.Argv[0]; {
	case strings.Contains(name, "EX") && name[0] == 'H':
		x.fields.add(s.Key.Name)
	case strings.Contains(name, "EX"), name == "SET" && len(s.Argv) > 4:
		x.keys.add(s.Key.Name)
	}
	return probes
}

// Expired reports whether a probe found a key or field that was missing or had expired by now, the target's time after the step.
func Expired(reply resp.Value, now int64) bool {
	if reply.Kind == resp.KindArray {
		return slices.ContainsFunc(reply.Elems, func(v resp.Value) bool { return Expired(v, now) })
	}
	return reply.Int != -1 && reply.Int <= now
}

// overwrites reports whether a command has the same result if its key has expired.
func overwrites(argv []string) bool {
	return argv[0] == "UNLINK" || argv[0] == "SET" && (len(argv) == 3 || len(argv) == 5 && strings.EqualFold(argv[3], "PXAT"))
}

// fieldsRead returns the hash fields on whose previous state a command depends.
func fieldsRead(argv []string) (fields []string) {
	name := argv[0]
	if len(argv) < 3 || name[0] != 'H' || name == "HSET" || name == "HMSET" || name == "HDEL" {
		return nil
	}
	if strings.HasPrefix(name, "HINCRBY") {
		return argv[2:3]
	}
	stride, conditional := 1, name != "HSETEX"
	if !conditional {
		stride = 2
	}
	for i := 2; i < len(argv); i++ {
		switch strings.ToUpper(argv[i]) {
		case "KEEPTTL", "FXX":
			conditional = true
		case "FIELDS":
			if i+1 < len(argv) && fields == nil {
				n, _ := strconv.Atoi(argv[i+1])
				for j := i + 2; j < len(argv) && len(fields) < n; j += stride {
					fields = append(fields, argv[j])
				}
			}
		}
	}
	if !conditional {
		return nil
	}
	return fields
}
