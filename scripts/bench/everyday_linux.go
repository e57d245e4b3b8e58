package main

import (
	"cmp"
	"strings"
	"time"
)

// literals are the words of a unit that stand for text with spaces.
var literals = map[string]string{
	"$cjson":    "return #cjson.encode(cjson.decode(ARGV[1]))",
	"$document": `{"id": 7, "items": [` + strings.Repeat(`{"name": "item 12", "price": 13.75, "tags": ["a", "b"]}, `, 19) + `{}]}`,
	"$limiter": "local t = redis.call('TIME') local now = t[1] * 1000 + math.floor(t[2] / 1000) " +
		"redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - 1000) if redis.call('ZCARD', KEYS[1]) >= 50 then return 0 end " +
		"redis.call('ZADD', KEYS[1], now, now..':'..ARGV[1]) return redis.call('PEXPIRE', KEYS[1], 1000)",
	"$coroutine": "local next, sum = coroutine.wrap(function() for i = 1, 100 do coroutine.yield(i) end end), 0 " +
		"for i = 1, 100 do sum = sum + next() end return sum",
	"$bucket": "local rate, size, now = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]) " +
		"local state = redis.call('HMGET', KEYS[1], 'tokens', 'time') " +
		"local tokens = math.min(size, (tonumber(state[1]) or size) + math.max(0, now - (tonumber(state[2]) or now)) * rate) " +
		"local allowed = tokens >= 1 if allowed then tokens = tokens - 1 end " +
		"redis.call('HSET', KEYS[1], 'tokens', tokens, 'time', now) redis.call('EXPIRE', KEYS[1], 9999) return allowed and 1 or 0",
	"$loop": "local t, sum = {}, 0 for i = 1, 100 do t[i] = i * 2 end for _, v in ipairs(t) do sum = sum + v end return sum",
	"$customer": `{"id":48213,"name":"Example Customer","email":"customer@example.com","active":true,"balance":1234.56,` +
		`"address":{"street":"1 Example Street","city":"Springfield","zip":"12345"},"tags":["retail","priority","newsletter"],` +
		`"orders":[{"id":1001,"total":25.5,"items":3},{"id":1002,"total":99.99,"items":1},{"id":1003,"total":7.25,"items":2}]}`,
	"$text": "local parts = {} for i = 1, 50 do parts[i] = string.format('%d:%s', i, ARGV[1]) end " +
		"return #table.concat(parts, ','):gsub('%d+', '#')",
}

// everyday returns the workloads that exercise more than one command's code. They default to 50 clients without pipelines.
func everyday() []workload {
	const stringKeys = "each(20000, function(i) call('SET', '{t}s'..i, v) end)"
	cache := func(policy string) map[string]string {
		return map[string]string{"maxmemory": "50mb", "maxmemory-policy": policy}
	}
	all := []workload{
		{kind: "Cache", name: "SET 1 KB, evicting LRU", unit: "SET k$s $v", valueBytes: 1000, pipeline: 16, config: cache("allkeys-lru"), warm: 75_000},
		{kind: "Cache", name: "SET 64 B, evicting LFU", unit: "SET k$s $v", pipeline: 16, config: cache("allkeys-lfu"), warm: 600_000},
		{kind: "Cache", name: "SET with a 200 ms TTL", unit: "SET k$s $v PX 200", pipeline: 16, warm: 200_000},
		{kind: "Cache", name: "SET 16 KB", unit: "SET k$k $v", keys: 2000, valueBytes: 16 << 10, warm: 6000},
		{kind: "Cache", name: "SET 120 KB", unit: "SET k$k $v", keys: 300, valueBytes: 120 << 10, warm: 900},
		{kind: "Cache", name: "GET 16 KB", unit: "GET {t}s$k", keys: 2000, valueBytes: 16 << 10, fill: "each(2000, function(i) call('SET', '{t}s'..i, v) end)"},
		{kind: "Cache", name: "GET 512 KB", unit: "GET {t}s$k", keys: 100, valueBytes: 512 << 10, fill: "each(100, function(i) call('SET', '{t}s'..i, v) end)"},
		{
			kind: "Cache", name: "Cached read of 20 KB", unit: "MULTI; PTTL {t}s$k; GET {t}s$k; EXEC", keys: 2000, valueBytes: 20 << 10,
			fill: "each(2000, function(i) call('SET', '{t}s'..i, v) end)",
		},
		{kind: "Scripts", name: "cjson", unit: "EVAL $cjson 1 {t} $document"},
		{kind: "Scripts", name: "rate limiter", unit: "EVAL $limiter 1 {t}r$k $s", keys: 5000, pipeline: 16},
		{kind: "Scripts", name: "coroutine", unit: "EVAL $coroutine 1 {t}"},
		{kind: "Scripts", name: "string functions", unit: "EVAL $text 1 {t} word"},
		{kind: "Server", name: "PUBLISH to 20", unit: "PUBLISH news $v", subscribers: 20, pipeline: 16},
		{kind: "Server", name: "MULTI and WATCH", unit: "WATCH {t}w; MULTI; INCR {t}c$k; EXPIRE {t}c$k 9999; EXEC", keys: 1000},
		{kind: "Server", name: "INFO", unit: "INFO"},
		{kind: "Server", name: "CLUSTER SLOTS", unit: "CLUSTER SLOTS"},
		{kind: "Server", name: "CLUSTER SHARDS", unit: "CLUSTER SHARDS"},
		{kind: "Server", name: "CLUSTER NODES", unit: "CLUSTER NODES"},
		{kind: "Server", name: "GET, new connections", unit: "GET {t}s$k", keys: 20000, fill: stringKeys, reconnect: true},
		{kind: "Server", name: "GET, 2,000 clients", unit: "GET {t}s$k", keys: 20000, fill: stringKeys, clients: 2000},
		{kind: "Server", name: "SET, 1 ms apart", unit: "SET {t}s$k $v", keys: 20000, fill: stringKeys, clients: 1, pause: time.Millisecond},
		{kind: "Server", name: "GET over TLS", unit: "GET {t}s$k", keys: 20000, fill: stringKeys, tls: true},
	}
	for i := range all {
		w := &all[i]
		w.clients, w.pipeline, w.valueBytes, w.turns = cmp.Or(w.clients, 50), cmp.Or(w.pipeline, 1), cmp.Or(w.valueBytes, 64), 4
	}
	return all
}
