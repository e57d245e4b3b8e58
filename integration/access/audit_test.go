//go:build integration

package access

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const auditFile = "audit.log"

type auditRecord struct {
	Event, Outcome, User, Addr, Port, Method, Reason, Command string
	Objects                                                   []string
	Script                                                    bool
	Count                                                     int
}

func (r auditRecord) String() string {
	words := []string{r.Event, r.Outcome, r.User, r.Port, r.Method, r.Reason, r.Command, strings.Join(r.Objects, ",")}
	if r.Script {
		words = append(words, "script")
	}
	if r.Count > 0 {
		words = append(words, "x"+strconv.Itoa(r.Count))
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// auditRecords returns the complete lines of the nodes' logs.
func auditRecords(t *testing.T, nodes ...*proc.Node) (records []auditRecord) {
	for _, n := range nodes {
		for line := range strings.Lines(n.ReadFile(auditFile)) {
			if !strings.HasSuffix(line, "\n") {
				break
			}
			var r auditRecord
			require.NoError(t, json.Unmarshal([]byte(line), &r), line)
			records = append(records, r)
		}
	}
	return records
}

// auditLines omits the records of the default user, which the harness uses.
func auditLines(t *testing.T, nodes ...*proc.Node) (lines []string) {
	for _, r := range auditRecords(t, nodes...) {
		if r.User != "default" {
			lines = append(lines, r.String())
		}
	}
	return lines
}

// sendAs runs space-separated commands on one connection, and returns the last reply.
func sendAs(addr, user string, lines ...string) string {
	commands := [][]string{{"AUTH", user, marker}}
	for _, line := range lines {
		commands = append(commands, strings.Split(line, " "))
	}
	replies := proc.Send(addr, client.Options{}, commands...)
	return proc.Text(replies[len(replies)-1])
}

func TestAuditLogTellsWhoDidWhat(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--audit-logfile", auditFile, "--audit-users", "alice").Start()
	for _, user := range []string{"ops", "alice"} {
		n.Must("ACL", "SETUSER", user, "on", ">"+marker, "~*", "&*", "+@all")
	}
	n.Must("ACL", "SETUSER", "app", "on", ">"+marker, "~app:*", "+@read")
	require.Contains(t, n.Do("CONFIG", "SET", "audit-logfile", ""), "immutable")
	require.Contains(t, n.Do("CONFIG", "SET", "audit-users", ""), "immutable")

	for range 3 {
		sendAs(n.Addr(), "app", "GET app:1", "GET other")
	}
	sendAs(n.Addr(), marker)
	n.Do("AUTH", "app", "wrong")
	sendAs(n.Addr(), "alice", "BLPOP \xff\n 0.01", "MULTI", "SET k "+marker, "EXEC")
	sendAs(n.Addr(), "ops", "INFO", "CONFIG GET hz", "ACL LOG", "SET k v", "CONFIG SET hz x", "WATCH k", "SET k w", "MULTI", "FLUSHDB", "EXEC",
		"EVAL return(redis.call('flushall','sync')) 0", "ACL SETUSER app -get <"+marker+" (~a +set)", "SHUTDOWN NOSAVE")
	n.AwaitExit()
	assert.Equal(t, []string{
		"start ok alice",
		"login ok app client password",
		"denied denied app client key get other",
		"login denied client password credentials",
		"login denied app client password credentials",
		"login ok alice client password",
		`command allowed alice client blpop \xff\n`,
		"command allowed alice client multi",
		"command allowed alice client exec",
		"command allowed alice client set k",
		"login ok ops client password",
		"admin started ops client config|set hz",
		"admin ERR ops client config|set hz",
		"admin started ops client flushall SYNC script",
		"admin ok ops client flushall SYNC script",
		"admin started ops client acl|setuser app,-get,<(hidden),(~a,+set)",
		"admin ok ops client acl|setuser app,-get,<(hidden),(~a,+set)",
		"admin started ops client shutdown NOSAVE",
		"admin unknown ops client shutdown NOSAVE",
		"denied denied app client key get x2",
		"login ok app client password x2",
		"stop ok",
	}, auditLines(t, n))
	assert.Contains(t, fmt.Sprint(auditRecords(t, n)), "login ok default client no-password")
}

func TestAuditLogNeedsAPathButNoSpace(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--audit-logfile", "missing/audit.log").Launch()
	n.AwaitOutput("Can't open the audit log: open ")
	assert.Equal(t, 1, n.ExitCode())

	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip("the system has no /dev/full")
	}
	n = proc.NewNode(t, "--audit-logfile", "/dev/full").Start()
	n.Must("FLUSHALL")
	n.Await("the drops are reported", func() bool { return strings.Contains(n.Must("INFO", "health"), "audit-log-failing") })
	assert.Positive(t, n.Number("audit_records_dropped"))
	assert.Zero(t, n.Number("audit_records_written"))
}

func TestWrittenAndDroppedRecordsAddUpOnABlockedFile(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--audit-logfile", auditFile, "--audit-users", "alice")
	require.NoError(t, syscall.Mkfifo(n.Path(auditFile), 0o600))
	pipe, err := os.OpenFile(n.Path(auditFile), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer pipe.Close()
	n.Start().Must("ACL", "SETUSER", "alice", "on", ">"+marker, "~*", "+@all")
	const rounds, each = 40, 1000
	for range rounds {
		require.Equal(t, "(nil)", sendAs(n.Addr(), "alice", strings.Split(strings.Repeat(",GET k", each)[1:], ",")...))
	}
	n.Must("FLUSHALL")
	dropped := n.Number("audit_records_dropped")
	require.Positive(t, dropped)

	written, reported := 0, 0
	for lines := json.NewDecoder(pipe); reported < dropped || written+dropped < rounds*each; {
		var r auditRecord
		require.NoError(t, lines.Decode(&r))
		switch r.Event {
		case "command":
			written++
		case "dropped":
			reported += r.Count
		}
	}
	assert.Equal(t, dropped, reported)
	assert.Equal(t, rounds*each, written+dropped)
}

func TestAuditLogHasTheConsolesChanges(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(proc.FreePort(t))
	n := proc.NewNode(t, "--audit-logfile", auditFile, "--http-port", port, "--http-console-writes", "yes").Start()
	n.Must("ACL", "SETUSER", "ops", "on", ">"+marker, "~*", "&*", "+@all")
	var session struct{ Token string }
	post := func(route, body string) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1:"+port+"/api/"+route, strings.NewReader(body))
		require.NoError(t, err)
		request.Header.Set("Sextant-Session", session.Token)
		reply, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer reply.Body.Close()
		if route == "login" {
			require.NoError(t, json.NewDecoder(reply.Body).Decode(&session))
		}
	}
	post("login", `{"user": "`+marker+`", "password": "ops"}`)
	post("login", `{"user": "ops", "password": "`+marker+`"}`)
	const create = `{"action": "create", "type": "string", "key": "aw==", "value": "dg=="}`
	post("edit", create)
	post("edit", create)
	post("command", `{"line": "GET k"}`)
	post("command", `{"line": "LPUSH k `+marker+`"}`)
	post("command", `{"line": "EVAL 'return redis.error_reply(\"VALUE is wrong\")' 0"}`)
	post("command", `{"line": "FT.DROPINDEX nope", "confirmed": true}`)
	post("publish", `{"name": "Yw==", "message": "dg=="}`)
	post("purge", `{"match": "k*"}`)
	post("purge", `{"match": "k*", "confirm": "k*"}`)
	n.Stop()
	var lines []string
	for _, r := range auditRecords(t, n) {
		if r.Port == "console" && r.Outcome != "started" {
			lines = append(lines, r.String())
			assert.Contains(t, r.Addr, "127.0.0.1:")
		}
	}
	assert.Equal(t, []string{
		"login denied console password credentials",
		"login ok ops console password",
		"console ok ops console edit|create k",
		"console 409 ops console edit|create k",
		"console WRONGTYPE ops console lpush k",
		"console ERR ops console eval",
		"console ERR ops console ft.dropindex nope",
		"console ok ops console publish c",
		"console ok ops console purge k*",
	}, lines)
	assert.NotContains(t, n.ReadFile(auditFile), marker)
}

func TestLinkWithoutATicketIsAuditedAndStatusNamesAMemberWithoutALog(t *testing.T) {
	t.Parallel()
	c, port := proc.NewCluster(t, "--cluster-identity-login", "no"), strconv.Itoa(proc.FreePort(t))
	entry := c.NewNode("--cluster-endpoint-port", port).Start()
	owner := c.NewNode("--audit-logfile", auditFile).Start()
	c.StartNodes(1)
	c.Create(0)
	c.AwaitReady()
	entry.Await("the user is shared", func() bool {
		add := proc.Words("ACL", "SETUSER", "ops", "on", ">"+marker, "~*", "+@all")
		return proc.Text(proc.Send("127.0.0.1:"+port, client.Options{}, add)[0]) == "OK"
	})
	require.Equal(t, "OK", sendAs("127.0.0.1:"+port, "ops", "FLUSHALL"))
	owner.Await("the flush is recorded", func() bool { return strings.Contains(fmt.Sprint(auditLines(t, owner)), "admin ok ops link flushall") })
	assert.Contains(t, owner.ReadFile(auditFile), `"link_user":"default","link_addr":"127.0.0.1:`)
	assert.Contains(t, c.Tool("status", entry.Addr()), "only some members have an audit log")
}
