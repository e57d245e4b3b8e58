//go:build integration

package deploy

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// serverUser prints the real, effective and saved user IDs of a container's first process.
const serverUser = ` awk '/^Uid/ { print $2, $3, $4 }' /proc/1/status`

// shape is a service in testdata/compat/compose.yaml.
type shape struct {
	service, peer, uid string
	password           bool
}

func testCompatShapes(t *testing.T, e engine) {
	redis, valkey := e.importPeer(t, proc.PinnedRedis(t)), e.importPeer(t, proc.Peers(t, "valkey-server")[0])
	for _, s := range []shape{
		{"no-command", redis, "999", false},
		{"valkey-flags", valkey, "999", false},
		{"ping", redis, "999", false},
		{"only-flags", redis, "999", false},
		{"config-file", redis, "999", false},
		{"bind-mount", redis, "999", true},
		{"shell", redis, "0", true},
		{"valkey-shell", valkey, "0", true},
	} {
		t.Run(s.service+"/old", func(t *testing.T) { s.swap(t, e.forTest(t), s.peer, e.compat(), e.compat(), s.peer) })
		t.Run(s.service+"/new", func(t *testing.T) { s.swap(t, e.forTest(t), e.compat(), e.compat(), s.peer) })
	}
}

// swap runs the images in turn on one volume. Each must have the keys of those before it, and save its own on SIGTERM.
func (s shape) swap(t *testing.T, e engine, images ...string) {
	if !s.password {
		e.password = ""
	}
	dir := e.hostDir(t, "")
	composeWith := func(image string) string {
		return fmt.Sprintf("IMAGE=%s HOST_DIR=%q docker compose -f integration/deploy/testdata/compat/compose.yaml ", image, dir)
	}
	e.cleanUp(t, composeWith(s.peer)+"logs", composeWith(s.peer)+"down --volumes")
	data := ledger{connect: e.connect}
	for _, image := range images {
		compose := composeWith(image)
		e.run(t, compose+"up --wait "+s.service)
		info := e.awaitServer(t).Info(t.Context(), "server").Val()
		require.Equal(t, image == e.compat(), strings.Contains(info, "sextant"), info)
		if image == e.compat() {
			assert.Equal(t, []string{s.uid, s.uid, s.uid}, strings.Fields(e.run(t, compose+"exec "+s.service+serverUser)))
		}
		data.verify(t)
		data.fill(t, 200)
		e.run(t, compose+"stop")
		require.Equal(t, "0", e.run(t, compose+"ps --all --format {{.ExitCode}}"))
	}
}

// hostDir returns a directory that belongs to root, like a new bind mount. A container first runs script there as root.
func (e engine) hostDir(t *testing.T, script string) string {
	parent := t.TempDir()
	run := fmt.Sprintf("docker run --rm --network none -v %q:/host %s ", parent, e.compat())
	e.cleanUp(t, run+"ls -lanR /host", run+"rm -rf /host/data") // the test's user may not be root
	e.run(t, run+"sh -ec 'mkdir -m 755 /host/data; cd /host/data; "+script+"'")
	return filepath.Join(parent, "data")
}

// startCompat starts a server in the compat image, and returns the prefix for commands in its container.
func (e engine) startCompat(t *testing.T, options, command string) string {
	e.cleanUp(t, "docker logs "+e.name, "docker rm -fv "+e.name)
	e.run(t, fmt.Sprintf("docker run -d --name %s -p 127.0.0.1:%s:6379 %s %s %s", e.name, e.port, options, e.compat(), command))
	inside := "docker exec " + e.name + " "
	proc.Await(t, "the server answers", func() bool {
		out, _ := e.try(inside + "redis-cli ping") // it fails until the server listens
		return out == "PONG" || strings.Contains(out, "NOAUTH")
	})
	return inside
}

func testCompatOwners(t *testing.T, e engine) {
	dir := e.hostDir(t, "mkdir uploads; touch dump.rdb.bak uploads/dump.rdb; ln -s uploads nodes.conf.redis; ln -s /etc/passwd temp-a1.rdb")
	const server = "redis-server --appendonly yes --cluster-enabled yes --dbfilename cache.rdb --logfile server.log"
	t.Run("shell", func(t *testing.T) {
		inside := e.startCompat(t, "-v "+dir+":/data", "sh -c '"+server+"'")
		assert.Equal(t, "OK", e.run(t, inside+"redis-cli save"))
		assert.Empty(t, e.run(t, inside+"find . ! -user 0"))
		e.run(t, "docker stop "+e.name)
	})
	t.Run("SKIP_FIX_PERMS", func(t *testing.T) {
		dir := e.hostDir(t, "")
		inside := e.startCompat(t, "-e SKIP_FIX_PERMS=1 -v "+dir+":/data", "redis-server --save ''")
		assert.Equal(t, "999 999 999", e.run(t, inside+serverUser))
		assert.Empty(t, e.run(t, inside+"find . ! -user 0"))
	})
	t.Run("entry point", func(t *testing.T) {
		inside := e.startCompat(t, "-v "+dir+":/data", server)
		assert.ElementsMatch(t, []string{"./uploads", "./uploads/dump.rdb", "./dump.rdb.bak", "./nodes.conf.redis", "./temp-a1.rdb", "/etc/passwd"},
			strings.Fields(e.run(t, inside+"find . /etc/passwd /proc/1/oom_score_adj ! -user 999")))
		assert.Regexp(t, `(?s)Gid:(\t999){4}\nFDSize.*Groups:\s*\n.*CapPrm:\t0+\n`, e.run(t, inside+"cat /proc/1/status"))
	})
}

// testCompatConfig mounts a configuration outside /data.
func testCompatConfig(t *testing.T, e engine) {
	t.Run("Sentinel", func(t *testing.T) {
		dir := e.hostDir(t, "echo port 6379 >sentinel.conf; chmod 444 sentinel.conf")
		inside := e.startCompat(t, "-v "+dir+":/etc/redis", "redis-sentinel /etc/redis/sentinel.conf")
		assert.Equal(t, "OK", e.run(t, inside+"redis-cli sentinel flushconfig"))
		assert.Equal(t, "999 999 999", e.run(t, inside+serverUser))
		assert.ElementsMatch(t, []string{"/etc/redis", "/etc/redis/sentinel.conf"}, strings.Fields(e.run(t, inside+"find /etc -user 999")))
	})
	t.Run("private file", func(t *testing.T) {
		dir := e.hostDir(t, "echo maxmemory 12345678 >redis.conf; chmod 600 redis.conf; chown 999 redis.conf")
		const capabilities = "--cap-drop ALL --cap-add SETUID --cap-add SETGID --cap-add CHOWN"
		inside := e.startCompat(t, capabilities+" -v "+dir+":/etc/redis", "/etc/redis/redis.conf")
		assert.Contains(t, e.run(t, inside+"redis-cli config get maxmemory"), "12345678")
		assert.Equal(t, "999 999 999", e.run(t, inside+serverUser))
	})
}

func testCompatStart(t *testing.T, e engine) {
	const unprotected = "Protected mode is off"
	for name, c := range map[string]struct{ options, command, uid, log, refusal string }{
		"default":         {uid: "999", log: unprotected},
		"protected":       {command: "--protected-mode yes", uid: "999", refusal: "DENIED"},
		"cluster":         {command: "sextant server --cluster-enabled yes", uid: "999", refusal: "DENIED"},
		"other image":     {options: "-e REDIS_PASSWORD=secret", uid: "999", log: "REDIS_PASSWORD sets no password", refusal: "DENIED"},
		"REDIS_ARGS":      {options: "-e 'REDIS_ARGS=--requirepass secret' -e REDISCLI_AUTH=secret", uid: "999", refusal: "NOAUTH"},
		"working_dir":     {options: "-v /var/lib/redis -w /var/lib/redis", uid: "999"},
		"user":            {options: "--user 1234", uid: "1234", log: unprotected},
		"user name":       {options: "--user redis --read-only", command: "/usr/local/bin/redis-server", uid: "999"},
		"no capabilities": {options: "--cap-drop ALL", uid: "0", log: "The server runs as root"},
		"no chown":        {options: "--cap-drop ALL --cap-add SETUID --cap-add SETGID", uid: "999"},
		"keep root":       {options: "-e SKIP_DROP_PRIVS=1", uid: "0"},
		"time zone":       {options: "-e TZ=Asia/Kolkata", command: "--log-timestamp-format iso8601", uid: "999", log: "+05:30"},
		"log to stdout":   {command: "--logfile /dev/stdout", uid: "999", log: unprotected},
		"var run":         {options: "--tmpfs /run/redis:mode=777", command: "--unixsocket /var/run/redis/redis.sock", uid: "999"},
		"extra flags":     {options: "-e 'VALKEY_EXTRA_FLAGS=--requirepass secret' -e REDISCLI_AUTH=secret", uid: "999", refusal: "NOAUTH"},
	} {
		t.Run(name, func(t *testing.T) {
			e := e.forTest(t)
			inside := e.startCompat(t, c.options, c.command)
			assert.Equal(t, []string{c.uid, c.uid, c.uid}, strings.Fields(e.run(t, inside+serverUser)))
			assert.Equal(t, "OK", e.run(t, inside+"redis-cli save"))
			assert.Contains(t, e.run(t, "docker logs "+e.name), c.log)
			proc.Await(t, "a remote client gets the expected reply", func() bool {
				reply, _ := e.try("redis-cli -p " + e.port + " PING") // a refused client may see only the reset
				return strings.Contains(reply, cmp.Or(c.refusal, "PONG"))
			})
		})
	}
}

// testContents checks the files that both images must have.
func testContents(t *testing.T, e engine, image string) {
	e.cleanUp(t, "docker ps -a", "docker rm -fv "+e.name)
	e.run(t, "docker create --name "+e.name+" "+image)
	assert.Regexp(t, `(?m)^drwxrwxrwt .* tmp/$`, e.run(t, "docker export "+e.name+" | tar -tv"))
	notices := e.run(t, "docker export "+e.name+" | tar -xO usr/share/doc/sextant/THIRD_PARTY_NOTICES | grep ^========")
	assert.Regexp(t, `(?s)Go standard library.*uplot.*minio-go\S* \S+ NOTICE`, notices)
}
