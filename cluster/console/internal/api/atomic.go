package api

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// watchAttempts is how often a change is tried under WATCH before it is tried as a script.
const watchAttempts = 3

// observation is a read on which a change depends.
type observation struct {
	argv  []string
	reply resp.Value
}

// applyAtomically runs the commands that plan returns, provided that what plan read from key is still true, and returns their replies.
//
// It prefers WATCH, which needs no permission to run scripts. WATCH fails on any write to the key, so on a busy key the
// last attempt is a script that repeats plan's reads and compares the replies.
func (c *conn) applyAtomically(key string, plan func() ([][]string, error)) (resp.Value, error) {
	var reads []observation
	var writes [][]string
	for range watchAttempts {
		if _, err := c.do("WATCH", key); err != nil {
			return resp.Value{}, err
		}
		var err error
		reads, c.observed = nil, &reads
		writes, err = plan()
		c.observed = nil
		if err != nil {
			return resp.Value{}, err
		}
		if results, err := c.transaction(writes); err != nil || !results.IsNull() {
			return results, err
		}
	}
	// The node has queued each write, so the ACL permits them all and the script cannot be refused halfway.
	results, err := c.do(scriptCall(key, reads, writes)...)
	switch {
	case errorCode(err) == "NOPERM":
		err = errBusyKey
	case err == nil && results.IsNull():
		err = errChanged
	}
	return results, err
}

// transaction returns the reply to EXEC, which is null if a watched key has changed.
func (c *conn) transaction(commands [][]string) (resp.Value, error) {
	// MULTI goes first and alone: if the user may not run it, the commands must not run unchecked.
	// The ASKING that precedes it lasts until EXEC.
	if _, err := c.do("MULTI"); err != nil {
		return resp.Value{}, err
	}
	replies, err := c.client.Pipeline(append(slices.Clone(commands), []string{"EXEC"}))
	if err != nil {
		return resp.Value{}, err
	}
	results := replies[len(replies)-1]
	for _, reply := range append(replies, results.Elems...) {
		if err := reply.Err(); err != nil {
			return resp.Value{}, err
		}
	}
	return results, nil
}

// compareAndWrite takes the number of reads, each read followed by its expected reply, and the writes. A command is its
// length and its words. An expected reply is "" for null, or else "+" and the text of a scalar or the length of an array.
const compareAndWrite = `local i, results = 2, {}
local function run()
  local n = tonumber(ARGV[i])
  i = i + n + 1
  return redis.call(unpack(ARGV, i - n, i - 1))
end
for _ = 1, tonumber(ARGV[1]) do
  local reply = run()
  if type(reply) == 'table' then reply = reply.ok or #reply end
  if type(reply) == 'number' then reply = string.format('%.0f', reply) end
  if (reply and '+' .. reply or '') ~= ARGV[i] then return false end
  i = i + 1
end
while i <= #ARGV do results[#results + 1] = run() end
return results`

func scriptCall(key string, reads []observation, writes [][]string) []string {
	argv := []string{"EVAL", compareAndWrite, "1", key, strconv.Itoa(len(reads))}
	add := func(command []string) { argv = append(append(argv, strconv.Itoa(len(command))), command...) }
	for _, read := range reads {
		add(read.argv)
		switch {
		case read.reply.IsNull():
			argv = append(argv, "")
		case read.reply.Kind == resp.KindArray:
			argv = append(argv, "+"+strconv.Itoa(len(read.reply.Elems)))
		default:
			argv = append(argv, "+"+read.reply.Text())
		}
	}
	for _, write := range writes {
		add(write)
	}
	return argv
}
