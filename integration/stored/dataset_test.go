//go:build integration

package stored

import (
	"fmt"
	"strconv"
	"strings"
)

// Sizes of a dataset's collections, for their compact and their general encoding.
const (
	small = 3
	large = 600
)

// never is an expiry time in the year 3237, in Unix milliseconds.
const never = "39999999999999"

// dataset has commands that write data, and commands that read all of it back. No reply depends on the time or on a hash order.
type dataset struct {
	prefix        string
	writes, reads [][]string
}

// expand replaces @ by the prefix of the keys, and # by i.
func (s *dataset) expand(i int, lines []string) (all [][]string) {
	replacer := strings.NewReplacer("@", s.prefix, "#", strconv.Itoa(i))
	for _, line := range lines {
		all = append(all, strings.Fields(replacer.Replace(line)))
	}
	return all
}

// write repeats the lines, with # from 1 to count.
func (s *dataset) write(count int, lines ...string) {
	for i := range count {
		s.writes = append(s.writes, s.expand(i+1, lines)...)
	}
}

func (s *dataset) read(lines ...string) { s.reads = append(s.reads, s.expand(0, lines)...) }

// addTypes adds a key of every type that the release has.
func (s *dataset) addTypes(version string, size int) {
	s.write(size, "APPEND @string \x00\xff#", "INCR @counter", "RPUSH @list e#", "SADD @ints #", "SADD @set m#", "HSET @hash f# v#",
		"ZADD @zset #.5 m#", "XADD @stream #-1 f v#", "PFADD @hll e#")
	s.write(1, "PEXPIREAT @hash "+never, "XGROUP CREATE @stream g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS @stream >", "XDEL @stream 3-1")
	s.read("GET @string", "DBSIZE", "GET @counter", "LRANGE @list 0 -1", "SORT_RO @ints", "SORT_RO @set ALPHA", "HLEN @hash",
		"HMGET @hash f1 f3 f600", "PEXPIRETIME @hash", "ZRANGE @zset 0 -1 WITHSCORES", "XRANGE @stream - +", "XPENDING @stream g", "PFCOUNT @hll")
	if atLeast(version, "0.2.0") { // RDB type 27. The producer's record expires, so no read depends on it.
		s.write(1, "XCFGSET @stream IDMP-DURATION 86400", "XADD @stream IDMP producer a * f v", "XNACK @stream g SILENT IDS 1 1-1")
		s.read("XLEN @stream", "XPENDING @stream g - + 1")
	}
	if atLeast(version, "0.3.0") { // RDB types 28 and 7
		s.write(1, `JSON.SET @json $ {"a":[]}`, "CMS.INITBYDIM @cms 100 4", "TOPK.RESERVE @topk 3", "TDIGEST.CREATE @digest")
		s.write(size, "ARSET @array #0 e#", "ARINSERT @ring #", "JSON.ARRAPPEND @json $.a #.5", "BF.ADD @bloom e#", "CF.ADD @cuckoo e#",
			"CMS.INCRBY @cms e# #", "TOPK.INCRBY @topk e #", "TDIGEST.ADD @digest #", `VADD @vectors VALUES 2 1 # e# SETATTR {"n":#}`)
		s.read(fmt.Sprint("ARGETRANGE @array 0 ", 10*size), "ARNEXT @ring", "JSON.GET @json", "BF.CARD @bloom", "BF.MEXISTS @bloom e1 e600 x",
			"CF.MEXISTS @cuckoo e1 e600 x", "CMS.QUERY @cms e1 e600", "TOPK.LIST @topk WITHCOUNT", "TDIGEST.MAX @digest",
			"VCARD @vectors", "VEMB @vectors e3", "VGETATTR @vectors e3")
	}
	if atLeast(version, "0.9.0") {
		s.write(1, "TS.CREATE @series CHUNK_SIZE 128 LABELS room hall", "TS.CREATE @raw ENCODING UNCOMPRESSED DUPLICATE_POLICY MAX",
			"TS.CREATE @sums", "TS.CREATERULE @series @sums AGGREGATION sum 20")
		s.write(size, "TS.ADD @series #0 #.25", "TS.ADD @raw # -#")
		// The part of TS.INFO from the chunk size to the rules. The memory usage comes before it.
		const settings = "EVAL_RO return{unpack(redis.call('TS.INFO',KEYS[1]),13,24)} 1 "
		s.read("TS.RANGE @series - +", "TS.RANGE @raw - +", "TS.RANGE @sums - + LATEST", settings+"@series", settings+"@raw", settings+"@sums")
	}
}

// addFieldExpiry is separate from addTypes because it raises the version of the RDB file.
func (s *dataset) addFieldExpiry(size int) {
	s.write(size, "HSET @fields f# v#")
	s.write(1, "HPEXPIREAT @fields "+never+" FIELDS 2 f1 f3")
	s.read("HLEN @fields", "HMGET @fields f1 f2 f3 f600", "HPEXPIRETIME @fields FIELDS 3 f1 f2 f3")
}

// addMemberExpiry raises the version of the RDB file again.
func (s *dataset) addMemberExpiry(size int) {
	s.write(size, "SADD @members m#")
	s.write(1, "SPEXPIREAT @members "+never+" MEMBERS 2 m1 m3")
	s.read("SCARD @members", "SPEXPIRETIME @members MEMBERS 3 m1 m2 m3")
}

func (s *dataset) addLibrary(name string) {
	const register = "redis.register_function{function_name='%[1]s', callback=function() return 7 end, flags={'no-writes'}}"
	code := fmt.Sprintf("#!lua name=%[1]s\n"+register, name)
	s.writes = append(s.writes, []string{"FUNCTION", "LOAD", "REPLACE", code})
	s.read("FCALL_RO " + name + " 0")
}
