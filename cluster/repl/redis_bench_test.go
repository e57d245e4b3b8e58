//go:build integration

package repl

import (
	"strconv"
	"syscall"
	"testing"
	"time"
)

// From our stream over a socket into a replica, ours or a real one, until it has acknowledged.
func BenchmarkReplica(b *testing.B) {
	for _, kind := range []string{"sextant", "redis"} {
		b.Run(kind, func(b *testing.B) {
			p := benchNode(b)
			var rc *client
			if kind == "redis" {
				rc, _ = realRedis(b, "--replicaof", "127.0.0.1 "+strconv.Itoa(p.port))
			} else {
				r := benchNode(b)
				r.e.Attach(testDispatcher{}, &storeApplier{s: newStore(b, false), now: wallMs()})
				r.e.Follow("127.0.0.1", p.port, nil)
			}
			acked := func() int64 {
				p.e.asPrimary.mu.Lock()
				defer p.e.asPrimary.mu.Unlock()
				if len(p.e.asPrimary.replicas) == 0 || !p.e.asPrimary.replicas[0].progress.Online() {
					return -1
				}
				return p.e.asPrimary.replicas[0].progress.Applied
			}
			for acked() < 0 {
				time.Sleep(time.Millisecond)
			}
			e := effects(0, []string{"SET", "key:000000000001", string(make([]byte, 64))})
			key := e.Buf[len("*3\r\n$3\r\nSET\r\n$16\r\nkey:"):][:12]
			own, its := ownCPU(), redisCPU(rc)
			b.ResetTimer()
			for i := range b.N {
				for j, v := 11, i*7919%100000; j >= 0; j, v = j-1, v/10 {
					key[j] = byte('0' + v%10)
				}
				p.e.Stream.Append(e)
			}
			for end := p.e.Stream.Offset(); acked() < end; {
				p.e.Stream.AppendControl(getackBytes)
				time.Sleep(2 * time.Millisecond)
			}
			b.StopTimer()
			// The machine is shared: processor time says more than the clock. Ours holds the
			// primary's part too, which the line of redis shows alone.
			b.ReportMetric(float64(ownCPU()-own)/float64(b.N), "own-cpu-ns/op")
			b.ReportMetric(float64(redisCPU(rc)-its)/float64(b.N), "redis-cpu-ns/op")
		})
	}
}

func ownCPU() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

func redisCPU(c *client) (d time.Duration) {
	if c == nil {
		return 0
	}
	for _, name := range []string{"used_cpu_user_main_thread", "used_cpu_sys_main_thread"} {
		f, _ := strconv.ParseFloat(c.field(name), 64)
		d += time.Duration(f * 1e9)
	}
	return d
}

func benchNode(b *testing.B) *testNode {
	n := freshNode(b, func(o *Options) { o.HardLimit, o.SoftLimit = 0, 0; o.PingPeriod = time.Hour })
	return n.start()
}
