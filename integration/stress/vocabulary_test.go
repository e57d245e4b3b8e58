//go:build integration

package stress

import "github.com/sextantdb/sextant/resp/command"

// This file has the templates from which the generator makes valid calls. In a template, | separates alternatives, and <name> stands
// for a value of that name; see generator.value.

// fixtures has the commands that create or refill a key of each type.
var fixtures = map[command.Group]string{
	command.Array:       "ARSET <key> <integer> <text> <n>",
	command.Bitmap:      "SETBIT <key> <n> 1",
	command.Bloom:       "BF.ADD <key> <string>",
	command.CountMin:    "CMS.INITBYDIM <key> 50 3",
	command.Cuckoo:      "CF.ADDNX <key> <string>",
	command.Geo:         "GEOADD <key> <double> <double> <string> <double> <double> <string>",
	command.Hash:        "HSET <key> <string> <value> n <n> t <string>",
	command.HyperLogLog: "PFADD <key> <n>",
	command.JSON:        `JSON.SET <key> $ {"a":[1,<n>],"n":<n>,"s":"<text>","b":true}`,
	command.List:        "RPUSH <key> <string> <text> <n>",
	command.Set:         "SADD <key> <string> <n>",
	command.SortedSet:   "ZADD <key> <double> <string> <n> <n>",
	command.Stream:      "XGROUP CREATE <key> g 0 MKSTREAM; XADD <key> * f <text>",
	command.String:      "SET <key> <value>",
	command.Suggestion:  "FT.SUGADD <key> <string> <n> PAYLOAD <text>",
	command.TDigest:     "TDIGEST.CREATE <key>; TDIGEST.ADD <key> <n>",
	command.TimeSeries:  "TS.ADD <key> * <n> RETENTION 5000 CHUNK_SIZE 48 DUPLICATE_POLICY last LABELS l <string>",
	command.TopK:        "TOPK.RESERVE <key> 5",
	command.VectorSet:   "VADD <key> VALUES 2 <n> <n> <string>",
}

// preludes has the calls that a command needs before it on its connection.
var preludes = map[string]string{
	"CLIENT|CACHING": "CLIENT TRACKING ON OPTIN", "HIMPORT|SET": "HIMPORT PREPARE fields m1 m2", "EXEC": "MULTI", "DISCARD": "MULTI",
	"FT.CURSOR": "HSET hash{<tag>}0 n 1; FT.AGGREGATE docs * LOAD 1 @n WITHCURSOR COUNT 1 MAXIDLE 2000",
}

const indexDefinition = "docs ON HASH PREFIX 1 hash SCHEMA n NUMERIC t TAG m1 TEXT vector VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2"

// forms replaces the grammar of the commands that name an address, that take free-form arguments, or that have options which would
// break the deployment.
var forms = map[string]string{
	"ACL|DELUSER":         "guest",
	"ACL|DRYRUN":          "default GET <key>",
	"ACL|SETUSER":         "guest on ~<string> +@read|guest reset",
	"CLIENT|KILL":         "TYPE normal|TYPE pubsub|ID <client-id>|TYPE replica|TYPE master",
	"CLIENT|LIST":         "|TYPE normal|ID <client-id>",
	"CLIENT|TRACKING":     "ON|ON BCAST PREFIX <type>|ON OPTIN|ON OPTOUT NOLOOP|OFF",
	"CLUSTER|ARCHIVE":     "STATUS",
	"CLUSTER|FAILOVER":    "||FORCE",
	"CLUSTER|MEET":        "<host> <port>",
	"CLUSTER|PROBE":       "<host> <port>",
	"CLUSTER|STANDBY":     "STATUS",
	"CLUSTER|VOTERS":      "",
	"CONFIG|SET":          "appendonly <flag>|value-compression <flag>|activedefrag <flag>|repl-diskless-sync <flag>|hz <n>|appendfsync <fsync>",
	"DEBUG":               "DIGEST|RELOAD|CHANGE-REPL-ID|SLEEP 0.05|OBJECT <key>",
	"FAILOVER":            "TIMEOUT 1000|TO <host> <port> TIMEOUT 1000",
	"FT.AGGREGATE":        "docs <query> LOAD 1 @n|docs * GROUPBY 1 @t REDUCE COUNT 0",
	"FT.ALTER":            "docs SCHEMA ADD f<n> TAG",
	"FT.CREATE":           indexDefinition,
	"FT.HYBRID":           "docs SEARCH <query> VSIM @vector $q LOAD 1 @n PARAMS 2 q ab",
	"FT.SEARCH":           "docs <query>|docs <query> SORTBY n NOCONTENT|docs <query> SCORER TFIDF HIGHLIGHT SUMMARIZE",
	"FT.CONFIG|GET":       "TIMEOUT",
	"FT.CONFIG|SET":       "TIMEOUT 0",
	"FT.DICTADD":          "words <string>",
	"FT.DICTDEL":          "words <string>",
	"FT.DICTDUMP":         "words",
	"FT.EXPLAIN":          "docs <query>",
	"FT.SPELLCHECK":       "docs recort",
	"FT.SYNUPDATE":        "docs g record <string>",
	"FT.TAGVALS":          "docs t",
	"FT._ALTERIFNX":       "docs SCHEMA ADD f<n> TAG",
	"FT._CREATEIFNX":      indexDefinition,
	"FUNCTION|RESTORE":    "<@FUNCTION-DUMP> REPLACE",
	"HOTKEYS|START":       "METRICS 2 CPU NET DURATION 1",
	"MARKBACKUP":          "<now>",
	"MIGRATE":             "<host> <port> <key> 0 <timeout> COPY REPLACE",
	"PFDEBUG":             "ENCODING <key>|TODENSE <key>|GETREG <key>",
	"SENTINEL|CONFIG":     "GET *",
	"SENTINEL|DEBUG":      "",
	"SENTINEL|SET":        "main parallel-syncs <n>",
	"SHAREDSTATE|RELEASE": "USER guest|SETTING hz|LIBRARY stress",
	"TS.ADD":              "<key> <sample-time> <n>|<key> * <n> ON_DUPLICATE sum LABELS l <string>",
	"TS.ALTER":            "<key> RETENTION <n>000|<key> LABELS l <string>",
	"TS.CREATE":           "<key>|<key> UNCOMPRESSED LABELS l <string>",
	"TS.CREATERULE":       "<key> <key> AGGREGATION <aggregator> <n>",
	"TS.DECRBY":           "<key> <n>",
	"TS.DEL":              "<key> <now>000 +|<key> - +",
	"TS.INCRBY":           "<key> <n>",
	"TS.MADD":             "<key> <sample-time> <n> <key> * <n>",
	"TS.MGET":             "LATEST WITHLABELS FILTER l=<string>",
	"TS.MRANGE":           "- + FILTER l=<string>|- + LATEST AGGREGATION <aggregator> 100 FILTER l=(m1,m2) GROUPBY l REDUCE sum",
	"TS.MREVRANGE":        "- + COUNT <n> FILTER l=<string>",
	"TS.QUERYINDEX":       "l=<string>",
	"TS.RANGE":            "<key> - +|<key> - + LATEST AGGREGATION <aggregator> 100 EMPTY",
	"TS.REVRANGE":         "<key> - + COUNT <n>",
	"VADD":                "<key> VALUES 2 <n> <n> <string>|<key> VALUES 2 <n> <n> <n> CAS SETATTR <attributes>",
	"VSIM":                "<key> VALUES 2 <n> <n> WITHSCORES|<key> ELE <string> FILTER .n>9",

	"SENTINEL|IS-MASTER-DOWN-BY-ADDR":  "<host> <port> 0 *",
	"SENTINEL|IS-PRIMARY-DOWN-BY-ADDR": "<host> <port> 0 *",
}

// values has the values of an argument, by its group and name, by its name, or else by its type. Keys expire within a second or outlast
// the test, and no timeout is 0.
var values = map[string]string{
	"integer": "0|1|1|2|3|5|<n>|-1", "double": "0.1|0.5|0.9|1|2.5", "string": "m1|m2|m3|m4|7", "pattern": "*s|<type>{1*|m*",

	"value": "<text>|<n>|1", "flag": "yes|no", "fsync": "always|everysec|no", "bit": "0|1", "cursor": "0", "iterator": "0",
	"seconds": "1|100000", "milliseconds": "<n>", "ttl": "0|<n>", "timeout": "10|50", "list timeout": "0.05", "sorted_set timeout": "0.05",
	"unix-time-seconds": "<now>|4000000000", "unix-time-milliseconds": "<now>999|4000000000000",
	"db": "0|1", "destination-db": "<db>", "index1": "<db>", "index2": "<db>", "connection index": "<db>", "numlocal": "<bit>",
	"start": "0|1", "stop": "-1|5", "end": "5|<n>", "min": "0|-inf|-", "max": "<n>|+inf|+", "vector_set start": "-", "vector_set end": "+",
	"stream start": "-", "stream end": "+", "stream id": "0|>|$|<@XADD>", "stream-id": "<@XADD>", "last-id": "<now>999", "lastid": "0",
	"max-deleted-id": "0", "group": "g", "threshold": "2|<n>", "min-idle-time": "0|10", "lowerbound": "0", "upperbound": "<n>",
	"sample-time": "*|<now>000|<now>500", "aggregator": "avg|twa|last|std.s",
	"encoding": "u8|i16", "bitmap value": "<bit>", "tdigest value": "<n>", "attributes": `{"n":<n>}`,
	"path": "$|$.a|$.n|$.s|$.b|.a|$.a[0]", "json value": `2|"<text>"|[<n>]|{"n":1}`, "format": "STRING|JSON", "json type": "FP32",
	"by-pattern": "nosort|string{<tag>}*", "get-pattern": "#|string{<tag>}*", "serialized-value": "<@DUMP>", "payload": "<@FT._DUMP>",
	"channel": "news", "shardchannel": "news{<tag>}", "message": "<text>", "pubsub pattern": "*|news*", "fieldset-name": "fields",
	"search cursor": "<@FT.AGGREGATE>", "search index": "docs", "query": "*|@n:[0 <n>]|@t:{<string>}|record", "alias": "other", "master-name": "main", "primary-name": "main",
	"username": "default", "protover": "2|3", "client-id": "<@CLIENT-ID>|<n>", "command": "get", "command-name": "get|eval",
	"category": "read", "parameter": "maxmemory|*", "section": "everything|keyspace|memory", "metric": "key-count", "event": "command",
	"start-slot": "<slot>", "end-slot": "<slot>", "generic type": "string|hash|list", "cluster type": "string|hash|list",

	"arg": "<key>", "sha1": "<@SCRIPT-LOAD>", "function": "push|peek", "library-name": "stress", "script": "<shebang><lua>",
	"shebang": "||#!lua\n|#!lua flags=no-writes\n|#!lua flags=allow-oom,allow-cross-slot-keys\n",
	"lua": "return 1|return redis.call('exists', unpack(KEYS))|return redis.call('exists', unpack(ARGV))" +
		"|for _, key in ipairs(ARGV) do redis.call('pexpire', key, 300) end" +
		"|redis.call('publish', 'news', 'x') return redis.call('rpush', 'list{<tag>}0', 'x')" +
		"|return {redis.call('dbsize'), redis.call('scan', 0), redis.call('randomkey')}" +
		"|for i = 1, 2000 do redis.call('exists', KEYS[1]) end",
	"forward": "<shebang>return redis.pcall(unpack(ARGV))",
	"function-code": `#!lua name=stress
		redis.register_function('push', function(keys, args) return redis.pcall('rpush', args[1] or keys[1], 'x') end)
		redis.register_function{function_name='peek', flags={'no-writes'}, callback=function(keys) return redis.call('exists', keys[1]) end}`,
	"fill": "for i = redis.call('scard', KEYS[1]), 9999 do redis.call('sadd', KEYS[1], i) end",
}
