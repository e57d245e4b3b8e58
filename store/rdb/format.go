package rdb

import "bytes"

const (
	magic = "REDIS"

	// Version is what is written, unless the data needs one of the following.
	Version = 10
	// VersionRedis74 has hash fields that expire.
	VersionRedis74 = 12
	// VersionRedis812 has set members that expire, and blessed keys.
	VersionRedis812 = 17

	// The newest versions that are known: those of Redis 8.12 and Valkey 9.2.
	newestRedis  = 17
	newestValkey = 81

	// optionalChecksumSince is the Redis version from which a payload may have 0 instead of a checksum. Redis replicates HIMPORT
	// as RESTORE of such a payload.
	optionalChecksumSince = 15

	// noEvictSince is the first Redis version that can have opNoEvict.
	noEvictSince = 16

	// compressedMagic begins a file that Valkey 9.2 has compressed as a whole.
	compressedMagic = "VCS"

	// Valkey has versions of its own since 9.0, from 80 on, and says so in the first bytes of a file. In a payload
	// the number alone tells. Both heads are nine bytes long.
	valkeyMagic   = "VALKEY"
	valkeyVersion = 80
	headBytes     = len(magic) + 4

	// MagicBytes is how much of a file Begins needs.
	MagicBytes = len(valkeyMagic)

	// checksumSince is the version from which files end in a CRC64.
	checksumSince = 5

	slotCount = 16384
)

// Opcodes stand where a type byte could, and say something about the file or the next key.
const (
	opNoEvict      = 241 // of Redis 8.12: the next key is exempt from eviction. It has no operand.
	opHashTemplate = 242 // of Redis 8.10
	opKeyMeta      = 243 // of Redis 8.6: what modules keep about the next key. Of Valkey 9: slots that were being moved to this node
	opSlotInfo     = 244 // of Redis 7.4 and Valkey 8: slot, keys in it, keys in it that expire
	opFunction2    = 245
	opFunctionOld  = 246 // of the release candidates of 7.0
	opModuleAux    = 247
	opIdle         = 248
	opFreq         = 249
	opAux          = 250
	opResizeDB     = 251
	opExpireMillis = 252
	opExpireSecs   = 253
	opSelectDB     = 254
	opEOF          = 255
)

// The type bytes of values.
const (
	TypeString           = 0
	TypeList             = 1
	TypeSet              = 2
	TypeZSet             = 3
	TypeHash             = 4
	TypeZSet2            = 5
	TypeModulePreGA      = 6
	TypeModule2          = 7
	TypeHashZipmap       = 9
	TypeListZiplist      = 10
	TypeSetIntset        = 11
	TypeZSetZiplist      = 12
	TypeHashZiplist      = 13
	TypeListQuicklist    = 14
	TypeStreamListpacks  = 15
	TypeHashListpack     = 16
	TypeZSetListpack     = 17
	TypeListQuicklist2   = 18
	TypeStreamListpacks2 = 19
	TypeSetListpack      = 20
	TypeStreamListpacks3 = 21

	// Hashes whose fields expire, of Redis 7.4 (22 and 23 are those of its release candidates).
	TypeHashTimedOld    = 22
	TypeHashListpackOld = 23
	TypeHashTimed       = 24
	TypeHashListpackEx  = 25

	// Streams of Redis 8.6, with what tells repeated messages, and of 8.8, with entries that were given back.
	TypeStreamListpacks4 = 26
	TypeStreamListpacks5 = 27
	TypeArray            = 28

	// Hashes with a hashTemplate, which they contain or refer to by id. The values are a listpack or separate strings.
	typeTemplatePack     = 29
	typeTemplatePackRef  = 30
	typeTemplateArray    = 31
	typeTemplateArrayRef = 32

	// The types of Redis 8.12. Only a special build has the rate limiter, which is refused.
	typeBitmap        = 33
	typeSetListpackEx = 34
	typeSetTimed      = 35
	typeGCRA          = 36

	// What Valkey means by a number from 22 on, Redis does not: in here valkeyTypes is added.
	valkeyTypes       = 128
	TypeHashValkey    = valkeyTypes + 22
	typePathHash      = valkeyTypes + 23
	firstOwnOfDialect = 22
	// Valkey has no form for the types from here on, so Sextant writes Redis's in either dialect. It does so only under
	// valkeyVersion: in a later version, these numbers are Valkey's.
	firstInBothDialects = TypeStreamListpacks5
)

// Begins reports whether a file that begins with head is an RDB file.
func Begins(head []byte) bool {
	return bytes.HasPrefix(head, []byte(magic)) || bytes.HasPrefix(head, []byte(valkeyMagic)) || bytes.HasPrefix(head, []byte(compressedMagic))
}

// typeNames has the names of the types as redis-check-rdb prints them.
var typeNames = [...]string{
	TypeString: "string", TypeList: "list-linked", TypeSet: "set-hashtable", TypeZSet: "zset-v1",
	TypeHash: "hash-hashtable", TypeZSet2: "zset-v2", TypeModulePreGA: "module-pre-release",
	TypeModule2: "module-value", TypeHashZipmap: "hash-zipmap", TypeListZiplist: "list-ziplist",
	TypeSetIntset: "set-intset", TypeZSetZiplist: "zset-ziplist", TypeHashZiplist: "hash-ziplist",
	TypeListQuicklist: "quicklist", TypeStreamListpacks: "stream", TypeHashListpack: "hash-listpack",
	TypeZSetListpack: "zset-listpack", TypeListQuicklist2: "quicklist-v2",
	TypeStreamListpacks2: "stream-v2", TypeSetListpack: "set-listpack", TypeStreamListpacks3: "stream-v3",
	TypeHashTimedOld: "hash-hashtable-md-pre-release", TypeHashListpackOld: "hash-listpack-md-pre-release",
	TypeHashTimed: "hash-hashtable-md", TypeHashListpackEx: "hash-listpack-md",
	TypeStreamListpacks4: "stream-v4", TypeStreamListpacks5: "stream-v5", TypeArray: "array", TypeHashValkey: "hash-volatile-items",
	typePathHash: "path-hash", typeBitmap: "roaring-bitmap", typeSetListpackEx: "set-listpack-with-member-expiry",
	typeSetTimed: "set-hashtable-with-member-expiry", typeGCRA: "gcra-rate-limiter",
}

const unknownType = "unknown"

func typeName(rdbType byte) string {
	if int(rdbType) < len(typeNames) && typeNames[rdbType] != "" {
		return typeNames[rdbType]
	}
	return unknownType
}

// moduleName spells the name inside a 64-bit module id: nine characters of six bits, above ten
// bits of encoding version.
func moduleName(id uint64) string {
	var name [9]byte
	id >>= moduleVersionBits
	for i := len(name) - 1; i >= 0; i-- {
		name[i] = moduleAlphabet[id&63]
		id >>= 6
	}
	return string(name[:])
}
