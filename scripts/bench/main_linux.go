// Command bench starts Sextant and other servers on loopback, sends them the same workloads in turns, and prints Markdown tables.
// scripts/bench.sh runs it, and docs/reference/performance.md has the method.
//
//	bench -dir DIRECTORY [flags] SEXTANT [PEER...]
//
// Any failure ends the program, and the kernel then kills its servers.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// bench is one run of the program. Only the main goroutine changes it.
type bench struct {
	dir          string
	rounds, keys int
	turn         time.Duration
	only         *regexp.Regexp
	ioThreads    int
	firstPort    int
	train        bool
	module       string
	records      string
	manual       string

	programs []program // Sextant, then the peers
	running  []*server
	launches int
}

var suites = map[string]func(*bench) string{
	"broad": (*bench).broad, "paced": (*bench).paced, "production": (*bench).production, "standalone": (*bench).standalone,
	"bullmq": (*bench).bullMQ, "persistence": (*bench).persistence, "idle": (*bench).idle, "costs": (*bench).costs,
	"values": (*bench).values, "memory": (*bench).memory, "endpoint": (*bench).endpoint, "json": (*bench).json, "bloom": (*bench).bloom,
	"loops": (*bench).loops, "series": (*bench).timeSeries, "queries": (*bench).queries,
}

func main() {
	log.SetFlags(0)
	var b bench
	selected := flag.String("suites", "broad paced production standalone loops bullmq persistence idle costs values memory endpoint queries", "the suites to run")
	only := flag.String("only", "", "run the workloads whose `KIND: NAME` matches this regular expression")
	milliseconds := flag.Int("milliseconds", 300, "length of a turn under full load")
	flag.StringVar(&b.dir, "dir", "", "an empty `directory` for the servers' files")
	flag.IntVar(&b.rounds, "rounds", 15, "turns per server and workload; the longer suites take fewer")
	flag.IntVar(&b.keys, "keys", 1_000_000, "keys of the common workloads")
	flag.IntVar(&b.ioThreads, "io-threads", min(max(runtime.NumCPU()/2, 2), 8), "I/O threads of a second instance of each peer; 1 omits it")
	flag.IntVar(&b.firstPort, "port", 7900, "the first of 200 free ports")
	flag.BoolVar(&b.train, "train", false, "omit the held-out workloads, and write the servers' CPU profiles to the directory")
	flag.StringVar(&b.module, "module", "", "the `library` that the peers load for the suite json, bloom or series")
	flag.StringVar(&b.records, "records", "", "a Debian package list for the suite values; the default is that of apt-cache dumpavail")
	flag.StringVar(&b.manual, "write", "", "replace the marked sections of this Markdown `file`")
	flag.Parse()
	if flag.NArg() == 0 || b.dir == "" || min(b.rounds, b.keys, b.ioThreads, b.firstPort, *milliseconds) < 1 {
		log.Fatal("usage: bench -dir DIRECTORY [flags] SEXTANT [PEER...]; all numbers must be positive")
	}
	if b.manual != "" && (*only != "" || flag.NArg() == 1) {
		log.Fatal("the manual's figures need all workloads and a peer")
	}
	for name := range strings.FieldsSeq(*selected) {
		if suites[name] == nil {
			log.Fatalf("unknown suite %q", name)
		}
	}
	check(os.Unsetenv("GOMAXPROCS")) // it changes how Sextant's event loops wait
	b.only, b.turn = must(regexp.Compile(*only)), time.Duration(*milliseconds)*time.Millisecond
	b.programs = []program{{name: "Sextant", path: flag.Arg(0)}}
	for _, path := range flag.Args()[1:] {
		b.programs = append(b.programs, peer(path))
	}
	b.publish("hardware", hardware())
	began := time.Now()
	for name := range strings.FieldsSeq(*selected) {
		log.Printf("%.0f s: %s", time.Since(began).Seconds(), name)
		section := suites[name](&b)
		b.stopAll()
		b.publish(name, section)
	}
}

// publish prints a section, and writes it to the manual if that was requested.
func (b *bench) publish(name, section string) {
	fmt.Println(section)
	if b.manual != "" {
		page := must(replaceSection(string(must(os.ReadFile(b.manual))), name, section))
		check(os.WriteFile(b.manual, []byte(page), 0o600))
	}
}

func hardware() string {
	model := runtime.GOARCH
	if match := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(must(os.ReadFile("/proc/cpuinfo"))); match != nil {
		model = string(match[1])
	}
	return fmt.Sprintf("The machine has %d CPUs (%s).\n", runtime.NumCPU(), model)
}

// method is the line above a suite's tables.
func method(rounds int) string {
	if rounds == 1 {
		return "One run.\n"
	}
	return fmt.Sprintf("Medians of %d rounds.\n", rounds)
}

func check(err error) {
	if err != nil {
		log.Fatal("bench: ", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
