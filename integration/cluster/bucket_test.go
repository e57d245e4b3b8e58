//go:build integration

package cluster

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/s3test"
	"github.com/sextantdb/sextant/integration/proc"
)

// objectStore is a MinIO server on loopback. The tools reach it through a proxy that injects faults.
type objectStore struct {
	t           *testing.T
	addr, proxy string
	client      *minio.Client // bypasses the proxy

	injected  sync.Map      // the faults that have occurred
	holdParts atomic.Bool   // the second part of an upload gets no response
	held      chan struct{} // receives a value for each such part
}

func newObjectStore(t *testing.T) *objectStore {
	server := s3test.NewServer(t)
	s := &objectStore{t: t, addr: server.Addr, client: server.Client, held: make(chan struct{}, 16)}
	proxy := httptest.NewServer(s)
	t.Cleanup(proxy.Close)
	s.proxy = proxy.Listener.Addr().String()
	return s
}

func (s *objectStore) once(fault string) bool {
	_, done := s.injected.LoadOrStore(fault, true)
	return !done
}

// ServeHTTP injects each fault once, and limits every listing to two entries a page.
func (s *objectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch second := query.Get("partNumber") == "2"; {
	case s.once("throttled " + r.Method), query.Has("continuation-token") && s.once("throttled page"):
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		return
	case second && s.once("broken upload"):
		panic(http.ErrAbortHandler)
	case second && s.holdParts.Load():
		_, _ = io.Copy(io.Discard, r.Body)
		s.held <- struct{}{}
		<-r.Context().Done()
		return
	}
	out := r.Clone(r.Context())
	out.URL.Scheme, out.URL.Host = "http", s.addr
	if query.Has("list-type") {
		query.Set("max-keys", "2")
		out.URL.RawQuery = query.Encode()
		out = signer.SignV4(*out, s3test.Key, s3test.Secret, "", s3test.Region)
	}
	reply, err := http.DefaultTransport.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer func() { _ = reply.Body.Close() }()
	if r.Method == http.MethodPost && query.Has("uploadId") && s.once("lost completion") {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), reply.Header)
	w.WriteHeader(reply.StatusCode)
	if reply.ContentLength > 2<<20 && s.once("broken download") {
		_, _ = io.CopyN(w, reply.Body, 1<<20)
		panic(http.ErrAbortHandler)
	}
	_, _ = io.Copy(w, reply.Body)
}

// start runs a tool with no environment but the proxy's address, the test's keys and env.
func (s *objectStore) start(env []string, args ...string) *proc.Process {
	argv := append(s3test.Env(s.t, s.proxy), env...)
	tool := proc.Prepare(s.t, append(append(argv, proc.Binary(), "cluster"), args...)...)
	tool.Start()
	return tool
}

func (s *objectStore) run(code int, args ...string) string {
	s.t.Helper()
	tool := s.start(nil, args...)
	require.Equal(s.t, code, tool.Code(proc.Patience), "%s", tool.Out)
	return tool.Out.String()
}

// contents lists the objects and the unfinished uploads.
func (s *objectStore) contents() (keys []string) {
	for object := range s.client.ListObjectsIter(s.t.Context(), s3test.Bucket, minio.ListObjectsOptions{Recursive: true}) {
		require.NoError(s.t, object.Err)
		keys = append(keys, object.Key)
	}
	for upload := range s.client.ListIncompleteUploads(s.t.Context(), s3test.Bucket, "", true) {
		require.NoError(s.t, upload.Err)
		keys = append(keys, "unfinished "+upload.Key)
	}
	return keys
}

func TestBackupsInABucket(t *testing.T) {
	t.Parallel()
	s, g := newObjectStore(t), newGrid(t, 3)
	g.formOurs(0)
	g.writeSample()
	large := make([]byte, 9<<20) // two parts
	_, _ = rand.Read(large)
	client, entry, sample := g.client(), g.Nodes[0].Addr(), g.readSample()
	require.NoError(t, client.Set(t.Context(), "random", large, 0).Err())
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identity := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(identity, []byte(key.String()), 0o600))
	backup := []string{"backup", entry, "s3://backups/db", "--keep", "1", "--encrypt-to", key.Recipient().String(), "--max-pause", "10s", "--json"}

	s.run(0, backup...)
	first := s.contents()
	require.Len(t, first, 4)
	interrupt := func(signal syscall.Signal) {
		s.holdParts.Store(true)
		defer s.holdParts.Store(false)
		tool := s.start(nil, backup...)
		select {
		case <-s.held:
		case <-tool.Ended():
			t.Fatal("the backup ended before its second part")
		}
		tool.Signal(signal)
		<-tool.Ended()
	}
	interrupt(syscall.SIGTERM)
	require.Equal(t, first, s.contents(), "an interrupted backup cleans up")
	interrupt(syscall.SIGKILL)
	left := s.contents()
	unfinished, ok := strings.CutPrefix(left[len(left)-1], "unfinished ")
	require.True(t, ok, left)
	require.Contains(t, s.run(1, "verify-backup", "s3://backups/"+filepath.Dir(unfinished)), "did not finish")

	var info struct{ Path string }
	out := s.run(0, backup...)
	require.NoError(t, json.Unmarshal([]byte(out[strings.Index(out, `{"ok"`):]), &info))
	dir := strings.TrimPrefix(info.Path, "s3://backups/")
	require.Equal(t, []string{dir + "/manifest.json", dir + "/shard-000.rdb.zst.age", dir + "/shard-001.rdb.zst.age", dir + "/shard-002.rdb.zst.age"},
		s.contents(), "retention deletes the old backup and the killed one")
	for _, fault := range []string{"throttled PUT", "throttled DELETE", "throttled page", "broken upload", "lost completion", "broken download"} {
		require.False(t, s.once(fault), fault)
	}

	require.NoError(t, client.Del(t.Context(), "random").Err())
	s.run(0, "restore", entry, info.Path, "--identity", identity, "--flush", "--yes")
	require.Equal(t, sample, g.readSample())
	require.True(t, bytes.Equal(large, []byte(client.Get(t.Context(), "random").Val())))

	require.Contains(t, s.run(1, "verify-backup", info.Path), "--identity")
	require.Contains(t, s.run(1, "verify-backup", "s3://backups/db"), filepath.Base(dir))
	require.Contains(t, s.run(1, "backup", entry, info.Path), "not empty")
	require.Contains(t, s.run(1, "backup", entry, "s3://missing/db"), "does not exist")
	for variable, message := range map[string]string{"AWS_SECRET_ACCESS_KEY=wrong": "signature", "AWS_SECRET_ACCESS_KEY=": "no credentials"} {
		tool := s.start([]string{variable}, backup...)
		require.Equal(t, 1, tool.Code(proc.Patience))
		require.Contains(t, tool.Out.String(), message)
	}
	require.NoError(t, s.client.RemoveObject(t.Context(), s3test.Bucket, dir+"/shard-002.rdb.zst.age", minio.RemoveObjectOptions{}))
	require.Contains(t, s.run(1, "restore", entry, info.Path, "--identity", identity, "--flush", "--yes"), "shard-002")
	require.Equal(t, sample, g.readSample())
}
