package commandtest

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Redis8 returns the path of Redis 8.8, as scripts/test.sh installs it, or skips the test.
func Redis8(t testing.TB) string {
	program, err := exec.LookPath(filepath.Join(os.Getenv("SEXTANT_PEERS"), "redis-server=8.8.0", "bin", "redis-server"))
	if err != nil {
		t.Skip("no Redis 8.8 in SEXTANT_PEERS")
	}
	return program
}

// changedInRedis8 lists, by reason, the calls for which we keep the result that our releases give.
var changedInRedis8 = map[string][]string{
	"8.8 checks arguments that cannot affect the result": {
		"BITCOUNT nosuch x 0", "BITCOUNT nosuch 0", "BITPOS nosuch 1 x", "BITPOS nosuch 0 0 0 FOO", "BITCOUNT k -1 -2 WORD",
	},
	"8.8 parses malformed numbers differently":          {`SCAN "" COUNT 100 MATCH c`, `SCAN " 1"`, "SORT odd"},
	"8.8 does not store a key that has already expired": {"SET p v PXAT 1", "GET p", "SET p v EXAT 1 GET", "EXISTS p"},
	"8.8 counts the key towards the limit of embstr":    {"OBJECT ENCODING k"},
	"~ we journal a new consumer first, and also when it gets no entry": {
		"XCLAIM s g carol 0 9-9", "XAUTOCLAIM many g b 1000000 - COUNT 1", "XREADGROUP GROUP g erna NOACK STREAMS s >",
	},
	"we dump a small set in a form that 7.0 can restore": {"DUMP one"},
}

func knownInRedis8(known map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, known)
	maps.DeleteFunc(all, func(_, why string) bool { return strings.Contains(why, "7.0") })
	for why, calls := range changedInRedis8 {
		for _, call := range calls {
			all[call] = why
		}
	}
	return all
}

// equivalentForms remove differences that leave the data and its meaning the same.
var equivalentForms = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(\\n|\\x0e)\\x00(\\x..|\\.|[^\\]){8}"$`), `<RDB version and checksum>"`},
	{regexp.MustCompile(`~ HSETEX (\S+) KEEPTTL FIELDS 1`), "~ HSET $1"},
	{regexp.MustCompile(`(RETRYCOUNT 1 FORCE JUSTID) LASTID \S+`), "$1"}, // XGROUP SETID follows a first delivery
	{regexp.MustCompile(`\d+ ~ MULTI`), "~ MULTI"},
	{regexp.MustCompile(`"idmp-duration".*"iids-duplicates"[:,] 0, `), ""}, // we omit unused fields
}

// longFloat matches a coordinate, which 8.8 prints in its shortest form.
var longFloat = regexp.MustCompile(`\b\d{1,3}\.\d{8,}(e-\d+)?`)

func alikeInRedis8(lines []string) string {
	text := alike(lines)
	for _, f := range equivalentForms {
		text = f.pattern.ReplaceAllString(text, f.replacement)
	}
	return longFloat.ReplaceAllStringFunc(text, func(number string) string {
		f, _ := strconv.ParseFloat(number, 64) // the pattern admits only numbers
		return strconv.FormatFloat(f, 'f', 17, 64)
	})
}
