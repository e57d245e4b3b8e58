//go:build integration

package deploy

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// engine runs docker commands from the root of the repository. The engine may be a developer's own, so the names and the published
// port differ from those in the guide.
type engine struct {
	image    string
	name     string // of the test's container and Compose project
	port     string
	password string
}

func (e engine) forTest(t *testing.T) engine {
	e.name, e.port, e.password = uniqueName(), strconv.Itoa(proc.FreePort(t)), rand.Text()
	return e
}

func (e engine) compat() string { return e.image + ":compat" }

func uniqueName() string { return "sextant-test-" + strings.ToLower(rand.Text()[:8]) }

// try runs a shell script, and returns both of its outputs.
func (e engine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*waitLimit) // the build may start with an empty cache
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir, cmd.WaitDelay = "../..", proc.Patience
	cmd.Env = append(os.Environ(), "COMPOSE_PROJECT_NAME="+e.name, "SEXTANT_IMAGE="+e.image, "SEXTANT_PORT="+e.port, "SEXTANT_PASSWORD="+e.password)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (e engine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := e.try(script)
	require.NoError(t, err, "%s\n%s", script, out)
	return out
}

// cleanUp runs remove after the test. If the test has failed, it first logs the output of describe.
func (e engine) cleanUp(t *testing.T, describe, remove string) {
	t.Cleanup(func() {
		if t.Failed() {
			out, err := e.try(describe)
			t.Logf("%s: %v\n%s", describe, err, out)
		}
		out, err := e.try(remove)
		assert.NoError(t, err, out)
	})
}

// guide returns the code block of the guide that contains text, with the test's names and port.
func (e engine) guide(t *testing.T, text string) string {
	page, err := os.ReadFile("../../docs/guide/containers.md")
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return strings.NewReplacer("-t sextant", "-t "+e.image, "sextant server", e.image+" server",
				"--name sextant", "--name "+e.name, "sextant-data", e.name, "127.0.0.1:6379:", "127.0.0.1:"+e.port+":",
				"$(openssl rand -hex 32)", e.password).Replace(block[1])
		}
	}
	require.FailNow(t, "the guide has no code block with "+text)
	return ""
}

func (e engine) connect() redis.UniversalClient {
	return redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + e.port, Password: e.password, ReadTimeout: proc.Patience})
}

// awaitServer returns a client of the published port once the server answers.
func (e engine) awaitServer(t *testing.T) redis.UniversalClient {
	t.Helper()
	client := e.connect()
	t.Cleanup(func() { _ = client.Close() })
	proc.Await(t, "the server answers", func() bool { return client.Ping(t.Context()).Err() == nil })
	return client
}

// TestImage builds the Dockerfile and follows docs/guide/containers.md in a container engine.
func TestImage(t *testing.T) {
	if os.Getenv("SEXTANT_TEST_CONTAINERS") == "" {
		t.Skip("scripts/soak.sh containers runs this test")
	}
	e := engine{image: uniqueName()}
	build, _, _ := strings.Cut(e.guide(t, "docker build"), "\n")
	e.run(t, build)
	e.cleanUp(t, "docker images", "docker rmi "+e.image)
	e.run(t, e.guide(t, "--target compat"))
	e.cleanUp(t, "docker images", "docker rmi "+e.compat())
	t.Log("image sizes in bytes:", e.run(t, "docker image inspect --format {{.Size}} "+e.image+" "+e.compat()))

	t.Run("Run", func(t *testing.T) { testRun(t, e.forTest(t)) })
	t.Run("SwapRedis", func(t *testing.T) { testSwap(t, e.forTest(t), proc.PinnedRedis(t)) })
	t.Run("SwapValkey", func(t *testing.T) { testSwap(t, e.forTest(t), proc.Peers(t, "valkey-server")[0]) })
	t.Run("Volumes", func(t *testing.T) { testVolumes(t, e.forTest(t)) })
	t.Run("Cluster", func(t *testing.T) { testCluster(t, e.forTest(t)) })
	t.Run("Limits", func(t *testing.T) { testLimits(t, e.forTest(t)) })
	t.Run("Contents", func(t *testing.T) { testContents(t, e.forTest(t), e.image) })
	t.Run("CompatContents", func(t *testing.T) { testContents(t, e.forTest(t), e.compat()) })
	t.Run("CompatStart", func(t *testing.T) { testCompatStart(t, e) })
	t.Run("CompatOwners", func(t *testing.T) { testCompatOwners(t, e.forTest(t)) })
	t.Run("CompatConfig", func(t *testing.T) { testCompatConfig(t, e.forTest(t)) })
	t.Run("CompatShapes", func(t *testing.T) { testCompatShapes(t, e) })
}

func testRun(t *testing.T, e engine) {
	e.cleanUp(t, "docker logs "+e.name, "docker rm -f "+e.name+"; docker volume rm "+e.name)
	_, start, _ := strings.Cut(e.guide(t, "docker run"), "\n") // the image has been built
	e.run(t, start)
	e.awaitServer(t)
	assert.Equal(t, "65532:65532", e.run(t, "docker container inspect --format {{.Config.User}} "+e.name))
	data := ledger{connect: e.connect}
	data.fill(t, 1000)

	e.run(t, "docker stop "+e.name)
	assert.Equal(t, "0", e.run(t, "docker container inspect --format {{.State.ExitCode}} "+e.name))
	e.run(t, "docker rm "+e.name+"\n"+start)
	e.awaitServer(t)
	data.verify(t)
}

// peerEntrypoint imitates the official images. It changes only the owner of /data, so it cannot repair files that Sextant leaves.
const peerEntrypoint = `umask 077
case $1 in -* | *.conf) set -- /bin/*-server "$@" ;; esac
if [[ $1 = *-server && $UID = 0 ]]; then
	chown 999 . && exec setpriv --reuid 999 --regid 999 --clear-groups "$@"
fi
exec "$@"`

// importPeer makes a stand-in for the official image of a Redis or Valkey program, with protected mode off. Its shell is bash, which
// like Alpine's replaces itself with the command of "sh -c".
func (e engine) importPeer(t *testing.T, program string) string {
	image, dir := uniqueName(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "entrypoint"), []byte(peerEntrypoint), 0o600))
	e.run(t, fmt.Sprintf(`cd %q; program=%q; name=${program##*/}; utilities=$(type -P bash grep chown setpriv)
		mkdir -p bin lib data; cp -L "${program%%-server}-cli" $utilities bin/; cp -L "$program" lib/; ln -s bash bin/sh
		ldd "$program" $utilities | grep -o '/[^ ]*\.so[^ ]*' | while read -r library; do
			cp -fL "$library" lib/
			[[ $library != */ld-* ]] || cp -fL --parents "$library" .
		done
		printf '#!/bin/sh\nexec /lib/%%s "$@" --protected-mode no\n' $name >bin/$name; chmod +x bin/$name
		chmod -R a+rX .
		tar --owner=999 --group=999 -c . | docker import --change "CMD [\"$name\"]" --change 'WORKDIR /data' --change 'ENV LD_LIBRARY_PATH=/lib' \
			--change 'ENV PATH=/bin' --change 'ENTRYPOINT ["/bin/sh", "/entrypoint"]' - %s`, dir, program, image))
	e.cleanUp(t, "docker images", "docker rmi "+image)
	return image
}

// swapService replaces an official image with the default one.
const swapService = `services:
  redis:
    image: ${SEXTANT_IMAGE}
    user: "999:999"
    command: redis-server --appendonly yes --protected-mode no
    stop_grace_period: 2m
    healthcheck: {test: [CMD, redis-cli, ping], interval: 5s}
    ports: ["127.0.0.1:${SEXTANT_PORT}:6379"]
    volumes: ["data:/data"]
volumes:
  data:
`

// testSwap lets the real server write a volume, and then makes the changes that the default image needs, one at a time.
func testSwap(t *testing.T, e engine, program string) {
	e.password = ""
	peer, brand := e.importPeer(t, program), strings.TrimSuffix(filepath.Base(program), "-server")
	swapped := strings.ReplaceAll(swapService, "redis-", brand+"-")
	const user, unprotected = `user: "999:999"`, "--protected-mode no"
	for name, appendOnly := range map[string]string{"AOF": "yes", "RDB": "no"} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "compose.yaml")
			compose := "docker compose -f " + file
			// up starts the service after pairs of replacements.
			up := func(options string, edits ...string) {
				text := strings.NewReplacer(append(edits, "--appendonly yes", "--appendonly "+appendOnly)...).Replace(swapped)
				require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
				e.run(t, compose+" up -d "+options)
			}
			e.cleanUp(t, compose+" logs", compose+" down --volumes")
			data := ledger{connect: e.connect}

			up("", "${SEXTANT_IMAGE}", peer)
			require.NotContains(t, e.awaitServer(t).Info(t.Context(), "server").Val(), "sextant")
			data.fill(t, 1000)

			up("", user, "", unprotected, "")
			proc.Await(t, "the server exits", func() bool { return e.run(t, compose+" ps --all --format {{.ExitCode}}") == "1" })
			log := e.run(t, compose+" logs")
			t.Log(proc.Tail(log, 1))
			require.Contains(t, log, "belongs to 999:999")
			require.Contains(t, log, user)

			up("", unprotected, "")
			var reply string
			proc.Await(t, "a client is refused", func() bool {
				reply, _ = e.try(fmt.Sprintf("%q -p %s PING", strings.TrimSuffix(program, "server")+"cli", e.port)) // it fails until the server listens
				return strings.Contains(reply, "DENIED Redis is running in protected mode")
			})
			require.Contains(t, reply, "to the container's command")
			require.Contains(t, reply, unprotected)

			up("--wait")
			require.Contains(t, e.awaitServer(t).Info(t.Context(), "server").Val(), "sextant")
			data.verify(t)
			data.fill(t, 1000)
			e.run(t, compose+" down")
			up("--wait")
			data.verify(t)
		})
	}
}

func testVolumes(t *testing.T, e engine) {
	e.cleanUp(t, "docker logs "+e.name, "docker rm -fv "+e.name)
	server := " " + e.image + " server --appendonly yes"
	out, err := e.try("docker run --rm -v " + t.TempDir() + ":/data:ro --user 0" + server)
	require.Error(t, err)
	assert.Contains(t, out, "/data is on a read-only file system. Mount a writable volume")

	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o755))
	out, err = e.try("docker run --rm -v " + dir + ":/data" + server)
	require.Error(t, err)
	assert.Contains(t, out, "run 'chown -R 65532:65532' on the host directory")

	// A Compose file with "user:" must also work where its volume does not exist yet. Docker gives that volume the mode of /data.
	e.run(t, fmt.Sprintf("docker run -d --name %s --user 999:999 -p 127.0.0.1:%s:6379%s --requirepass %s", e.name, e.port, server, e.password))
	require.NoError(t, e.awaitServer(t).Save(t.Context()).Err())
	assert.Regexp(t, `(?m)^drwxrwxrwt .* data/$`, e.run(t, "docker export "+e.name+" | tar -tv"))
}

func testCluster(t *testing.T, e engine) {
	const compose = "docker compose -f scripts/compose.yaml "
	e.cleanUp(t, compose+"logs --tail 30", compose+"down --volumes --timeout 0")
	require.Regexp(t, `OK$`, e.run(t, e.guide(t, "scripts/compose.yaml")))
	data := ledger{connect: e.connect}
	data.fill(t, 3000)

	// node1 has the published port, so it must survive.
	nodes := func() string { return e.run(t, compose+"exec node1 sextant cli CLUSTER NODES") }
	primary := regexp.MustCompile(`,(node[2-6])\S* master - `).FindStringSubmatch(nodes())
	require.NotNil(t, primary, nodes())
	victim := primary[1]
	// Replication is asynchronous, so the test waits until the replica has every key.
	proc.Await(t, "the replica has caught up", func() bool {
		info := e.run(t, compose+"exec "+victim+" sextant cli INFO replication")
		return strings.Contains(info, "state=online,offset="+proc.Field(info, "master_repl_offset")+",")
	})
	e.run(t, compose+"kill "+victim)
	serving := regexp.MustCompile(`(?m)master - .* connected \d`)
	proc.Await(t, "the replica is promoted", func() bool {
		view := nodes()
		return strings.Contains(view, "master,fail ") && len(serving.FindAllString(view, -1)) == 3
	})
	data.verify(t)
	data.fill(t, 1000)

	e.run(t, compose+"up --wait")
	e.run(t, compose+"down")
	e.run(t, compose+"up --wait")
	data.verify(t)
}

// testLimits writes three times maxmemory to a cache with an AOF, and saves it.
func testLimits(t *testing.T, e engine) {
	const maxMemory, valueBytes, batch = 170 << 20, 4096, 256 // two thirds of the limit, as the guide advises
	e.cleanUp(t, "docker logs --tail 30 "+e.name, "docker rm -fv "+e.name)
	e.run(t, fmt.Sprintf("docker run -d --name %s --memory 256m --memory-swap 256m --cpus 0.5 -p 127.0.0.1:%s:6379 %s server --requirepass %s "+
		"--maxmemory-policy allkeys-lru --appendonly yes", e.name, e.port, e.image, e.password))
	client, ctx := e.awaitServer(t), t.Context()
	proc.Await(t, "the server reports its limit", func() bool {
		return strings.Contains(e.run(t, "docker logs "+e.name), "The cgroup limits memory to 256 MB")
	})
	require.NoError(t, client.ConfigSet(ctx, "maxmemory", strconv.Itoa(maxMemory)).Err())
	value := make([]byte, valueBytes)
	for first := 0; first < 3*maxMemory/valueBytes; first += batch {
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			_, _ = rand.Read(value) // never fails
			for key := first; key < first+batch; key++ {
				p.Set(ctx, strconv.Itoa(key), value, 0)
			}
			return nil
		})
		require.NoError(t, err)
	}
	proc.Await(t, "no AOF rewrite prevents the save", func() bool { return client.Save(ctx).Err() == nil })

	info := client.Info(ctx, "everything").Val()
	t.Log("resident:", proc.Field(info, "used_memory_rss_human"), "evicted:", proc.Field(info, "evicted_keys"))
	assert.Regexp(t, `^[1-9]`, proc.Field(info, "evicted_keys"))
	assert.Greater(t, client.DBSize(ctx).Val(), int64(maxMemory/valueBytes/2))
	assert.Equal(t, "true false", e.run(t, "docker container inspect --format '{{.State.Running}} {{.State.OOMKilled}}' "+e.name))
}
