//go:build integration

package compat

import (
	"cmp"
	"flag"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	respclient "github.com/sextantdb/sextant/resp/client"
)

var arm64 = flag.String("arm64", "", "a program that runs the arm64 binary; scripts/soak.sh arm64 provides it")

// Writes that are journaled in another form. The second group needs the module types.
const (
	rewrittenWrites = `RPUSH a 1 2 3 4
		LMOVEM a b LEFT LEFT COUNT 3 BULK
		BLMOVEM b b RIGHT RIGHT 0 EXACTLY 3 OBO
		ZADD z 1 a 2 b 3 c 4 d
		ZMOVE z y BYSCORE 2 3
		BZMOVE z y MAX 0
		ZMOVEMEMBER y z NX MEMBERS 1 b
		HSET h old 1
		HIMPORT PREPARE f x
		HIMPORT SET h f 1
		BITFIELD bits OVERFLOW FAIL INCRBY u2 100 9`
	rewrittenModuleWrites = `
		CONFIG SET bf-initial-size 5000 bf-error-rate 0.001 bf-expansion-factor 0 cf-bucket-size 4 cf-expansion-factor 2
		BF.MADD bloom x y
		BF.RESERVE reserved 0.1 10
		CF.ADD cuckoo x
		JSON.SET j $ [9223372036854775807,1,2,3]
		JSON.NUMINCRBY j $[0] 2
		JSON.DEL j $[?!(@>2)]`
)

var replicable = []string{"--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0", "--save", ""}

// requireSameAfter runs writes on a primary, and compares it with a replica that has applied them from the stream.
func requireSameAfter(t *testing.T, primary, replica *proc.Node, writes string) {
	await := func(mark string) {
		primary.Must("SET", "mark", mark)
		require.Eventually(t, func() bool { return replica.Do("GET", "mark") == mark }, proc.Patience, 10*time.Millisecond)
	}
	replica.Must("REPLICAOF", primary.Host, strconv.Itoa(primary.Port))
	await("synced")
	c, err := respclient.Dial(t.Context(), primary.Addr(), respclient.Options{Timeout: proc.Patience, IOTimeout: proc.Patience})
	require.NoError(t, err)
	defer c.Close()
	for line := range strings.Lines(writes) {
		reply, err := c.Do(strings.Fields(line)...)
		require.NoError(t, cmp.Or(err, reply.Err()), line)
	}
	await("applied")
	require.Equal(t, primary.Must("DEBUG", "DIGEST"), replica.Must("DEBUG", "DIGEST"))
	require.Contains(t, primary.Must("INFO", "stats"), "sync_full:1\r")
}

func TestPreviousReleaseAppliesNewWrites(t *testing.T) {
	t.Parallel()
	replica := proc.NewNodeOf(t, proc.PreviousRelease(t), replicable...).Start()
	requireSameAfter(t, proc.NewNode(t, replicable...).Start(), replica, rewrittenWrites+rewrittenModuleWrites)
}

// floatWrites are replicated as they are, so each node does the arithmetic.
const floatWrites = `for i = 1, 300 do
	local x, y = i * 1.37 % 80, i / 7
	redis.call('ZADD', 'z1', x, i); redis.call('ZADD', 'z2', y, i); redis.call('GEOADD', 'geo', x, y, i)
	redis.call('TDIGEST.ADD', 'digest', x); redis.call('PFADD', 'hll', x); redis.call('BF.ADD', 'grown', x)
	redis.call('VADD', 'vectors', 'VALUES', 3, x, y, 1, i); redis.call('XADD', 'stream', i, 'x', x)
end`

// mathResults covers the operations that must not depend on the processor.
const mathResults = `local r = {}
for i = 1, 300 do
	local x = i * 1.37
	r[i] = string.format('%.17g %.17g %.17g %.17g %s', x % 0.1, math.log(x), math.exp(x), x ^ 0.3, x / 3)
end
for _, x in ipairs{2^31, 2^63, -2^64, 1e300, 1/0} do
	r[#r + 1] = {x, string.format('%d %x', x, x), bit.tobit(x), cmsgpack.pack(x), struct.pack('i8', x), ('abc'):sub(1, x)}
end
return r`

func TestArm64(t *testing.T) {
	if *arm64 == "" {
		t.Skip("scripts/soak.sh arm64 runs it")
	}
	native, arm := proc.NewNode(t, replicable...).Start(), proc.NewNodeOf(t, *arm64, replicable...).Start()
	same := func(argv ...any) {
		assert.Equal(t, native.Must(argv...), arm.Must(argv...), argv[0])
	}
	same("EVAL", mathResults, "0")
	read := func(name string) string {
		text, err := os.ReadFile("../../resp/lua/testdata/" + name)
		require.NoError(t, err)
		return strings.TrimSpace(string(text))
	}
	unsignedNaN := strings.NewReplacer("-nan", "nan").Replace // the processor chooses the sign, as it does for C
	for piece := range strings.SplitSeq(read("language.lua")+"\n----\n"+read("libraries.lua"), "\n----\n") {
		script := read("prelude.lua") + " " + piece + " \nend))"
		assert.Equal(t, unsignedNaN(native.Do("EVAL", script, "0")), unsignedNaN(arm.Do("EVAL", script, "0")), piece)
	}

	requireSameAfter(t, native, arm, "TDIGEST.CREATE digest COMPRESSION 10\nEVALSHA "+native.Must("SCRIPT", "LOAD", floatWrites)+` 0
		ZUNIONSTORE union 2 z1 z2 WEIGHTS 0.1 0.7
		ZINTERSTORE inter 2 z1 z2 WEIGHTS 0.1 0.7
		GEOSEARCHSTORE near geo FROMLONLAT 20 20 BYRADIUS 9000 km STOREDIST
		`+rewrittenWrites+rewrittenModuleWrites)
	same("TDIGEST.QUANTILE", "digest", "0.1", "0.5", "0.99")
	same("VSIM", "vectors", "ELE", "7", "WITHSCORES")
	arm.Must("DEBUG", "RELOAD")
	same("DEBUG", "DIGEST")
	same("PFCOUNT", "hll")
}
