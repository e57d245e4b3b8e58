//go:build integration

package persist

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/snapshot"
)

// startRedis runs the real redis-server in dir and waits until it has loaded what is there.
func startRedis(t testing.TB, dir string, args ...string) (client func(db int) *redis.Client, server *proc.Process) {
	t.Helper()
	server, socket := proc.ServeRedis(t, append([]string{"--dir", dir, "--save", ""}, args...)...)
	return func(db int) *redis.Client {
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: socket, DB: db, MaxRetries: -1, ReadTimeout: time.Minute})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}, server
}

// A file of ours goes through a real Redis and comes back the same.
func TestThereAndBackThroughRedis(t *testing.T) {
	dir := t.TempDir()
	b := newBench(t)
	b.pass(time.Since(b.clock())) // real time: Redis drops what has expired
	b.settings.Dir = dir
	b.saver.o.FS, b.loader.o.FS = disk.OS{}, disk.OS{}
	b.saver.o.Libraries = nil
	rng := rand.New(rand.NewPCG(1, 2))
	at := time.Now().Add(time.Hour).UnixMilli()
	for i := range 3000 {
		val := make([]byte, rng.IntN(200))
		for j := range val {
			val[j] = byte(rng.IntN(1 + rng.IntN(256)))
		}
		b.set(i%16, fmt.Sprint("key:", i), string(val), []int64{store.NoExpire, at + int64(i)}[i%2])
		b.set(i%16, fmt.Sprint(i), fmt.Sprint(int64(rng.Uint64())>>rng.IntN(64)), store.NoExpire)
	}
	require.NoError(t, b.saver.Save(context.Background()))
	file := filepath.Join(dir, "dump.rdb")
	out, err := exec.Command("redis-check-rdb", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "RDB looks OK!")

	client, server := startRedis(t, dir)
	require.NoError(t, client(0).Save(context.Background()).Err())
	server.Kill()
	c := newBench(t)
	c.pass(time.Since(c.clock()))
	c.loader.o.FS = disk.OS{}
	got, err := c.loader.File(context.Background(), file, LoadOptions{})
	require.NoError(t, err)
	require.Equal(t, int64(6000), got.Keys)
	require.Equal(t, b.state(), c.state())
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{file}, names)
}

// BenchmarkTwoMillionKeys saves and loads 2 M keys of 16 bytes with random values of 64, and
// lets the real Redis do the same in the same run. The package doc quotes it.
func BenchmarkTwoMillionKeys(b *testing.B) {
	const keys = 2_000_000
	dir := b.TempDir()
	s, err := store.New(store.Options{})
	require.NoError(b, err)
	rng := rand.New(rand.NewPCG(1, 2))
	val := make([]byte, 64)
	var t store.Txn
	fill := time.Now()
	for i := range keys {
		key := fmt.Appendf(nil, "key:%012d", i)
		for j := range val {
			val[j] = byte(rng.Uint32())
		}
		t.Begin(s, 1, slot.Of(key))
		t.SetString(key, val, store.NoExpire)
		t.End()
	}
	b.Logf("filled in %v", time.Since(fill))
	saver := NewSaver(Options{
		Store: s, Source: snapshot.NewSource(s), Now: time.Now, PID: os.Getpid(),
		Settings: func() Settings {
			return Settings{Dir: dir, Filename: "dump.rdb", Compress: true, Checksum: true, IncrementalSync: true}
		},
	})
	file := filepath.Join(dir, "dump.rdb")
	for b.Loop() {
		began, cpu := time.Now(), ourCPU(b)
		require.NoError(b, saver.Save(context.Background()))
		save, saveCPU := time.Since(began), ourCPU(b)-cpu
		info, err := os.Stat(file)
		require.NoError(b, err)

		fresh, err := store.New(store.Options{})
		require.NoError(b, err)
		began, cpu = time.Now(), ourCPU(b)
		got, err := NewLoader(LoaderOptions{Store: fresh, Now: time.Now}).File(context.Background(), file, LoadOptions{})
		load, loadCPU := time.Since(began), ourCPU(b)-cpu
		require.NoError(b, err)
		require.Equal(b, int64(keys), got.Keys)
		fresh.Close()

		client, server := startRedis(b, dir)
		c := client(0)
		redisLoadCPU := redisCPU(b, c)
		began = time.Now()
		require.NoError(b, c.Save(context.Background()).Err())
		redisSave, redisSaveCPU := time.Since(began), redisCPU(b, c)-redisLoadCPU
		server.Kill()
		redisLoad := "?"
		if _, after, ok := strings.Cut(server.Out.String(), "DB loaded from disk: "); ok {
			redisLoad, _, _ = strings.Cut(after, "\n")
		}
		mb := float64(info.Size()) / 1e6
		b.Logf("%.0f MB: save %v (%.0f MB/s, CPU %v), load %v (CPU %v); redis: save %v (%.0f MB/s, CPU %v), load %s (CPU with start %v)", mb,
			save.Round(time.Millisecond), mb/save.Seconds(), saveCPU, load.Round(time.Millisecond), loadCPU,
			redisSave.Round(time.Millisecond), mb/redisSave.Seconds(), redisSaveCPU, redisLoad, redisLoadCPU)
	}
}

// redisCPU is the same of the server behind c.
func redisCPU(t testing.TB, c *redis.Client) (sum time.Duration) {
	info, err := c.Info(context.Background(), "cpu").Result()
	require.NoError(t, err)
	for _, name := range []string{"used_cpu_sys:", "used_cpu_user:"} {
		_, after, _ := strings.Cut(info, name)
		line, _, _ := strings.Cut(after, "\r\n")
		secs, err := strconv.ParseFloat(line, 64)
		require.NoError(t, err)
		sum += time.Duration(secs * 1e9)
	}
	return sum.Round(time.Millisecond)
}
