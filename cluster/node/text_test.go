package node

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// awkwardText returns a short string of characters that are special to some parser.
func awkwardText(rnd *rand.Rand) (s string) {
	pieces := []string{"a", "B", "é", " ", "\t", "\n", "\r", "\v", "\x00", "\xff", "\x1b", `"`, "'", `\`, `\x41`,
		"#", "(", ")", "*", "%s", "|", "\u00a0", "\u0085", "\u2028", "\ufeff"}
	for range rnd.IntN(4) {
		s += pieces[rnd.IntN(len(pieces))]
	}
	return s
}

func TestDirectivesRoundTrip(t *testing.T) {
	t.Parallel()
	rnd, dir := rand.New(rand.NewPCG(1, 1)), t.TempDir()
	load := func() *config.Config {
		c, err := Load([]string{confName, "--sentinel"}, dir, nil)
		require.NoError(t, err)
		return c
	}
	write(t, dir, confName, "")
	for c, i := load(), 0; i < 100; i++ {
		for _, d := range c.Describe() {
			_ = c.Set([]admin.Param{{Name: d.Name, Value: awkwardText(rnd)}}, false, true) // most directives refuse it
		}
		c.Change(func(v *config.Values) {
			v.ReplicaOf, v.Save = config.HostPort{Host: "h" + awkwardText(rnd), Port: 1}, load().Now().Save
		})
		require.NoError(t, c.Keep([]sentinel.Statement{{"auth-pass", awkwardText(rnd), awkwardText(rnd)}}))
		again, all := load(), [][]byte{[]byte("*")}
		require.Equal(t, c.Get(all), again.Get(all))
		require.Equal(t, c.Statements, again.Statements)
		c = again
	}
}

func TestUsersRoundTrip(t *testing.T) {
	t.Parallel()
	for save, conf := range map[string]string{"CONFIG REWRITE": "", "ACL SAVE": "aclfile users.acl"} {
		rnd, dir := rand.New(rand.NewPCG(2, 1)), t.TempDir()
		write(t, dir, confName, conf)
		write(t, dir, "users.acl", "")
		s := build(t, dir, proc.FreePort(t))
		require.NoError(t, s.Start())
		c := s.dial()
		require.Equal(t, "OK", c.do("ACL", "SETUSER", "nbsp", "(~a\u00a0+@all)"))
		require.Contains(t, c.do("ACL", "GETUSER", "nbsp"), "~a\u00a0+@all", "one pattern, not two rules")
		forms := []string{"~%s", "%%R~%s", "&%s", ">%s", "+select|%s", "(~%s +get)", "(&%s)", "(+select|%s)"}
		for range 1500 {
			c.do("ACL", "SETUSER", awkwardText(rnd), fmt.Sprintf(forms[rnd.IntN(len(forms))], awkwardText(rnd)))
		}
		want := s.acl.Lines()
		require.Greater(t, len(want), 100)
		require.Equal(t, "OK", c.do(strings.Fields(save)...))
		require.Equal(t, want, s.again().acl.Lines(), save)
	}
}

func TestLogMessageIsOneLine(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 1))
	for range 500 {
		var out strings.Builder
		text := strings.NewReplacer(`\`, "", `"`, "").Replace(awkwardText(rnd))
		logging.New(&out, "", "notice", false).Notice(`"%s"`, text)
		require.Regexp(t, `^[^\n\r\x00\x1b\x{85}\x{2028}]*\n$`, out.String())
		_, logged, _ := strings.Cut(strings.TrimSpace(out.String()), " * ")
		got, err := strconv.Unquote(logged)
		require.NoError(t, err)
		require.Equal(t, text, got)
	}
}

func TestFileEncodings(t *testing.T) {
	t.Parallel()
	wide := func(order binary.AppendByteOrder, s string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	for name, encode := range map[string]func(string) string{
		"BOM":               func(s string) string { return "\ufeff" + s },
		"CR":                strings.NewReplacer("\n", "\r").Replace,
		"CRLF":              strings.NewReplacer("\n", "\r\n").Replace,
		"UTF-16LE with BOM": func(s string) string { return wide(binary.LittleEndian, "\ufeff"+s) },
		"UTF-16BE with BOM": func(s string) string { return wide(binary.BigEndian, "\ufeff"+s) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, dir, confName, encode("# it's a comment\ninclude more.conf\nmasterauth \"é x\"\n"))
			write(t, dir, "more.conf", encode("aclfile users.acl\ntimeout 700\n"))
			write(t, dir, "users.acl", encode("user a on\n# comment\nuser é on\n"))
			s := build(t, dir, proc.FreePort(t))
			require.NoError(t, s.Start())
			require.Equal(t, "OK", s.dial().do("CONFIG", "REWRITE"))
			c := s.again().dial()
			require.Equal(t, "[masterauth é x timeout 700]", c.do("CONFIG", "GET", "masterauth", "timeout"))
			require.Equal(t, "[a default é]", c.do("ACL", "USERS"))

			_, err := Load([]string{"-"}, dir, strings.NewReader(encode("# one\n\nport 'x\n")))
			require.ErrorContains(t, err, "at line 3")
		})
	}
	_, err := Load([]string{conf(t, "\xff\xfe\x00\x00#\x00\x00\x00")}, t.TempDir(), nil)
	require.ErrorContains(t, err, "UTF-32")
	c, err := Load([]string{conf(t, "requirepass 'a\rb'")}, t.TempDir(), nil)
	require.NoError(t, err)
	require.Equal(t, "a\rb", c.Now().RequirePass)
}

func TestInfoFieldIsOneLine(t *testing.T) {
	t.Parallel()
	c := serve(t).dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "availability-zone", "a\nrole:forged"))
	require.Equal(t, "a role:forged", c.info("availability_zone"))
	require.Equal(t, "master", c.info("role"))
}
