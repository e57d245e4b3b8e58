package main

import "slices"

// far is a Unix time in seconds that no run reaches.
const far = "4000000000"

var families = []family{
	{
		kind: "Strings", small: 64, large: 128 << 10, noun: "B", sizeIsBytes: true,
		fill: "each(100, function(i) call('SET', '{t}s'..i, v) end)",
		cheap: []string{
			"STRLEN {t}s$k", "GETRANGE {t}s$k 10 40", "SUBSTR {t}s$k 10 40", "SETRANGE {t}s$k 10 changed", "DELIFEQ {t}s$k other", "DELEX {t}s$k IFEQ other",
		},
		linear: []string{
			"GET {t}s$k", "SET {t}s$k $v", "SETEX {t}s$k 9999 $v", "PSETEX {t}s$k 9999999 $v", "GETSET {t}s$k $v", "GETEX {t}s$k EX 9999",
			"GETDEL and SETNX: GETDEL {t}s$k; SETNX {t}s$k $v", "APPEND {t}x $v; APPEND {t}x $v; APPEND {t}x $v; DEL {t}x", "DIGEST {t}s$k",
			"MGET {t}s$k {t}s1 {t}s2 {t}s3", "MSET {t}s$k $v {t}s1 $v", "MSETEX 2 {t}s$k $v {t}s1 $v EX 9999", "MSETNX {t}x$s $v {t}y$s $v; DEL {t}x$s {t}y$s",
		},
	},
	{
		kind: "Strings", small: 20, large: 1000, noun: "B",
		fill:   "call('SET', '{t}a', string.rep('abcde', n / 5)) call('SET', '{t}b', string.rep('badce', n / 5))",
		linear: []string{"LCS {t}a {t}b", "LCS LEN: LCS {t}a {t}b LEN"},
	},
	{
		kind: "Strings", small: 100, large: 20000, noun: "keys", fill: "each(n, function(i) call('SET', '{t}c'..i, i) end)",
		cheap: []string{"INCR {t}c$i", "DECR {t}c$i", "INCRBY {t}c$i 7", "DECRBY {t}c$i 7", "INCRBYFLOAT {t}c$i 0.1", "INCREX {t}c$i EX 9999"},
	},
	{
		kind: "Keys", small: 100, large: 20000, noun: "keys", fill: "each(n, function(i) call('SET', '{t}s'..i, v, 'EX', 9999) end)",
		cheap: []string{
			"EXISTS {t}s$i", "TYPE {t}s$i", "TOUCH {t}s$i", "TTL {t}s$i", "PTTL {t}s$i", "EXPIRETIME {t}s$i", "PEXPIRETIME {t}s$i", "OBJECT ENCODING {t}s$i",
			"EXPIRE {t}s$i 9999", "PEXPIRE {t}s$i 9999999", "EXPIREAT {t}s$i " + far, "PEXPIREAT {t}s$i " + far + "000", "PERSIST {t}s$i; EXPIRE {t}s$i 9999",
			"DEL {t}s$i; SET {t}s$i $v", "UNLINK {t}s$i; SET {t}s$i $v",
			"RANDOMKEY", "DBSIZE", "SCAN 0", "CLUSTERSCAN 0-{t}-0", "SCAN MATCH: SCAN 0 MATCH *77* COUNT 100",
		},
		ordered: []string{"RENAME and RENAMENX: RENAME {t}s$i {t}x; RENAMENX {t}x {t}s$i"},
		linear:  []string{"KEYS *77*"},
	},
	{
		kind: "Bitmaps", small: 64, large: 256 << 10, noun: "B",
		fill: "call('SET', '{t}a', string.rep('x', n)) call('SET', '{t}b', string.rep('y', n)) call('SETBIT', '{t}z', 8 * n - 1, 1)",
		cheap: []string{
			"GETBIT {t}a $i", "SETBIT {t}a $i 1; SETBIT {t}a $i 0", "BITFIELD {t}a INCRBY u8 $i 1 GET u16 0", "BITFIELD_RO {t}a GET u8 $i",
		},
		linear: []string{
			"BITCOUNT {t}a", "BITPOS {t}z 1", "BITOP AND: BITOP AND {t}c {t}a {t}b", "BITOP XOR: BITOP XOR {t}c {t}a {t}b {t}z",
			"BITOP NOT: BITOP NOT {t}c {t}a", "BITOP ONE: BITOP ONE {t}c {t}a {t}b {t}z",
		},
	},
	{
		kind: "HyperLogLog", small: 100, large: 10000, noun: "elements",
		fill:   "each(n, function(i) call('PFADD', '{t}a', i) call('PFADD', '{t}b', 'b'..i) end)",
		cheap:  []string{"PFADD {t}a $i", "PFCOUNT {t}a"},
		linear: []string{"PFCOUNT of two: PFCOUNT {t}a {t}b", "PFMERGE {t}c {t}a {t}b"},
	},
	{
		kind: "Hashes", small: 20, large: 2000, noun: "fields", fill: "each(n, function(i) call('HSET', '{t}a', 'f'..i, v) end)",
		cheap: []string{
			"HGET {t}a f$i", "HMGET {t}a f$i f1 f2", "HEXISTS {t}a f$i", "HSTRLEN {t}a f$i", "HLEN {t}a", "HRANDFIELD {t}a 5", "HSCAN {t}a 0",
			"HSET {t}a f$i $s", "HMSET {t}a f$i $s f1 $s", "HDEL and HSETNX: HDEL {t}a f$i; HSETNX {t}a f$i $v", "HGETDEL {t}a FIELDS 1 f$i; HSET {t}a f$i $v",
			"HINCRBY {t}a count 1", "HINCRBYFLOAT {t}a sum 0.1",
		},
		linear: append([]string{"HGETALL {t}a", "HKEYS {t}a", "HVALS {t}a"}, wholeValue...),
	},
	{
		kind: "Hashes", small: 20, large: 2000, noun: "fields",
		fill: "each(n, function(i) call('HSETEX', '{t}a', 'EX', 9999, 'FIELDS', 1, 'f'..i, v) end)",
		cheap: []string{
			"HTTL {t}a FIELDS 1 f$i", "HPTTL {t}a FIELDS 1 f$i", "HEXPIRETIME {t}a FIELDS 1 f$i", "HPEXPIRETIME {t}a FIELDS 1 f$i",
			"HEXPIRE {t}a 9999 FIELDS 1 f$i", "HPEXPIRE {t}a 9999999 FIELDS 1 f$i", "HEXPIREAT {t}a " + far + " FIELDS 1 f$i",
			"HPEXPIREAT {t}a " + far + "000 FIELDS 1 f$i", "HPERSIST {t}a FIELDS 1 f$i; HEXPIRE {t}a 9999 FIELDS 1 f$i",
			"HGETEX {t}a EX 9999 FIELDS 1 f$i", "HSETEX {t}a EX 9999 FIELDS 1 f$i $v",
		},
	},
	{
		kind: "Lists", small: 20, large: 2000, noun: "elements", fill: "each(n, function(i) call('RPUSH', '{t}a', 'e'..i * 7919 % n) end)",
		cheap: []string{
			"LLEN {t}a", "LINDEX {t}a $i", "LSET {t}a $i e$i", "LPUSH and RPOP: LPUSH {t}a $v; RPOP {t}a", "RPUSH and LPOP: RPUSH {t}a $v; LPOP {t}a",
			"LPUSHX and BRPOP: LPUSHX {t}a $v; BRPOP {t}a 1", "RPUSHX and BLPOP: RPUSHX {t}a $v; BLPOP {t}a 1", "LMPOP 1 {t}a LEFT; RPUSH {t}a $v",
			"BLMPOP 1 1 {t}a LEFT; RPUSH {t}a $v", "LMOVE {t}a {t}a LEFT RIGHT", "BLMOVE {t}a {t}a LEFT RIGHT 1", "RPOPLPUSH {t}a {t}a",
			"BRPOPLPUSH {t}a {t}a 1", "LTRIM {t}a 0 $n; LPUSH {t}a $v",
		},
		linear: append([]string{
			"LRANGE {t}a 0 -1", "LPOS {t}a e$i", "LINSERT and LREM: LINSERT {t}a BEFORE e$i x; LREM {t}a 1 x", "SORT {t}a ALPHA", "SORT_RO {t}a ALPHA LIMIT 0 10",
		}, wholeValue...),
	},
	{
		kind: "Sets", small: 20, large: 2000, noun: "members", fill: "each(n, function(i) call('SADD', '{t}a', 'm'..i) call('SADD', '{t}b', 'm'..2 * i) end)",
		cheap: []string{
			"SISMEMBER {t}a m$i", "SMISMEMBER {t}a m$i m1 x", "SCARD {t}a", "SRANDMEMBER {t}a 5", "SSCAN {t}a 0", "SREM and SADD: SREM {t}a m$i; SADD {t}a m$i",
			"SPOP {t}a; SADD {t}a x$s", "SMOVE {t}a {t}b m$i; SMOVE {t}b {t}a m$i",
		},
		linear: slices.Concat([]string{"SMEMBERS {t}a"}, setAlgebra, wholeValue),
	},
	{
		kind: "Sets", small: 20, large: 500, noun: "integers", fill: "each(n, function(i) call('SADD', '{t}a', i) call('SADD', '{t}b', 2 * i) end)",
		cheap: []string{"SISMEMBER {t}a $i", "SREM and SADD: SREM {t}a $i; SADD {t}a $i"}, linear: append([]string{"SMEMBERS {t}a", "SORT {t}a"}, setAlgebra...),
	},
	{
		kind: "Sorted sets", small: 20, large: 2000, noun: "members",
		fill: "each(n, function(i) call('ZADD', '{t}a', i + 1 / 7, 'm'..i) call('ZADD', '{t}b', i, 'm'..2 * i) call('ZADD', '{t}l', 0, 'm'..i) end)",
		cheap: []string{
			"ZSCORE {t}a m$i", "ZMSCORE {t}a m$i m1 m2", "ZCARD {t}a", "ZRANK {t}a m$i", "ZREVRANK {t}a m$i", "ZCOUNT {t}a 5 $i", "ZLEXCOUNT {t}l - [m$i",
			"ZRANDMEMBER {t}a 5", "ZSCAN {t}a 0", "ZADD {t}a $s m$i", "ZINCRBY {t}a 1.5 m$i", "ZREM {t}a m$i; ZADD {t}a $i m$i",
			"ZPOPMIN {t}a; ZADD {t}a $i x$s", "ZPOPMAX {t}a; ZADD {t}a $i x$s", "BZPOPMIN {t}a 1; ZADD {t}a $i x$s", "BZPOPMAX {t}a 1; ZADD {t}a $i x$s",
			"ZMPOP 1 {t}a MIN; ZADD {t}a $i x$s", "BZMPOP 1 1 {t}a MAX; ZADD {t}a $i x$s", "ZREMRANGEBYRANK {t}a 0 0; ZADD {t}a $i x$s",
			"ZMOVE {t}a {t}b MIN; ZMOVE {t}b {t}a MIN", "BZMOVE {t}a {t}b MAX 1; BZMOVE {t}b {t}a MAX 1",
			"ZMOVEMEMBER {t}a {t}c MEMBERS 1 m$i; ZMOVEMEMBER {t}c {t}a MEMBERS 1 m$i",
			"ZREMRANGEBYSCORE {t}b $i $i; ZADD {t}b $i x$i", "ZREMRANGEBYLEX {t}l [m$i [m$i; ZADD {t}l 0 m$i",
		},
		linear: append([]string{
			"ZRANGE {t}a 0 -1", "ZRANGE WITHSCORES: ZRANGE {t}a 0 -1 WITHSCORES", "ZREVRANGE {t}b 0 -1 WITHSCORES", "ZRANGEBYSCORE {t}a 5 +inf WITHSCORES",
			"ZREVRANGEBYSCORE {t}a +inf 5", "ZRANGEBYLEX {t}l - +", "ZREVRANGEBYLEX {t}l + -", "ZRANGESTORE {t}c {t}a 0 -1",
			"ZUNION 2 {t}a {t}b", "ZINTER 2 {t}a {t}b", "ZDIFF 2 {t}a {t}b", "ZINTERCARD 2 {t}a {t}b",
			"ZUNIONSTORE {t}c 2 {t}a {t}b", "ZINTERSTORE {t}c 2 {t}a {t}b", "ZDIFFSTORE {t}c 2 {t}a {t}b",
		}, wholeValue...),
	},
	{
		kind: "Geo", small: 100, large: 10000, noun: "members",
		fill:  "each(n, function(i) call('GEOADD', '{t}a', 13 + i * 7919 % 10007 / 20014, 52 + i * 104729 % 10009 / 20018, 'm'..i) end)",
		cheap: []string{"GEOADD {t}a 13.$i 52.$k m$i", "GEOPOS {t}a m$i", "GEOHASH {t}a m$i", "GEODIST {t}a m$i m1"},
		linear: []string{
			"GEOSEARCH {t}a FROMLONLAT 13.25 52.25 BYRADIUS 5 km ASC COUNT 20", "GEOSEARCHSTORE {t}c {t}a FROMMEMBER m$i BYBOX 8 8 km",
			"GEORADIUS {t}a 13.25 52.25 5 km WITHDIST", "GEORADIUS_RO {t}a 13.25 52.25 5 km WITHCOORD", "GEORADIUSBYMEMBER {t}a m$i 5 km",
			"GEORADIUSBYMEMBER_RO {t}a m$i 5 km DESC",
		},
	},
	{
		kind: "Streams", small: 20, large: 2000, noun: "entries",
		fill: "each(n, function(i) call('XADD', '{t}a', '1-'..i, 'user', i, 'event', v) end) call('XGROUP', 'CREATE', '{t}a', 'g', 0) " +
			"call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', '{t}a', '>')",
		cheap: []string{
			"XLEN {t}a", "XADD {t}a MAXLEN ~ $n * user $i event $v", "XTRIM {t}a MAXLEN $n; XADD {t}a * user $i", "XCLAIM {t}a g d 0 1-$i",
			"XAUTOCLAIM {t}a g d 0 1-$i COUNT 5", "XNACK {t}a g FAIL IDS 1 1-$i; XCLAIM {t}a g d 0 1-$i", "XPENDING {t}a g", "XINFO STREAM {t}a",
			"XSETID {t}a 2-0", "XGROUP CREATECONSUMER {t}a g x; XGROUP DELCONSUMER {t}a g x",
		},
		ordered: []string{
			"XDEL: XADD {t}a 2-$s user $i; XDEL {t}a 2-$s", "XDELEX: XADD {t}a 2-$s user $i; XDELEX {t}a IDS 1 2-$s",
			"XREADGROUP and XACK: XADD {t}a MAXLEN ~ $n 2-$s user $i; XREADGROUP GROUP g c STREAMS {t}a >; XACK {t}a g 2-$s",
			"XACKDEL: XADD {t}a 2-$s user $i; XREADGROUP GROUP g c STREAMS {t}a >; XACKDEL {t}a g IDS 1 2-$s",
		},
		linear: append([]string{"XRANGE {t}a - +", "XREVRANGE {t}a + -", "XREAD STREAMS {t}a 0", "XPENDING range: XPENDING {t}a g - + $n"}, wholeValue...),
	},
}

// wholeValue are the units that work on a value of any type.
var wholeValue = []string{"DUMP {t}a", "RESTORE {t}c 0 $dump REPLACE", "COPY {t}a {t}c REPLACE"}

var setAlgebra = []string{
	"SINTER {t}a {t}b", "SUNION {t}a {t}b", "SDIFF {t}a {t}b", "SINTERCARD 2 {t}a {t}b",
	"SINTERSTORE {t}c {t}a {t}b", "SUNIONSTORE {t}c {t}a {t}b", "SDIFFSTORE {t}c {t}a {t}b",
}
