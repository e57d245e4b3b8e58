// Package memlimit keeps the process within its memory limits: it reads the limits of the host and of the process's cgroup,
// stops loads that would exceed them, and paces the garbage collector. Only package node uses it.
package memlimit

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Unlimited is the value of a limit that is absent or cannot be read.
const Unlimited = math.MaxInt64

// Limits is the memory that the process may use, in bytes.
type Limits struct {
	Cgroup    int64 // the lowest limit of the process's cgroup and its ancestors
	Available int64 // what can still be allocated before a cgroup or the host runs out
}

// Footprint is the resident size that a node may reach with the given maxmemory: the bound on anonymous memory, and
// 14 MB of the executable.
func Footprint(maxMemory int64) int64 {
	return maxMemory + min(maxMemory/100*15+20<<20+executableBytes, Unlimited-maxMemory)
}

const executableBytes = 14 << 20

// controller names the files of one version of the cgroup memory controller.
type controller struct{ limit, usage, inactiveFile, anonymous, shared string }

var (
	cgroupV1 = controller{"memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file", "total_rss ", "total_shmem "}
	cgroupV2 = controller{"memory.max", "memory.current", "inactive_file", "anon ", "shmem "}
)

// Read returns the current limits. root is the root file system.
func Read(root fs.FS) Limits {
	l := Limits{Cgroup: Unlimited, Available: Unlimited}
	if kb, ok := number(root, "/proc/meminfo", "MemAvailable:"); ok {
		l.Available = kb << 10
	}
	c, dirs := cgroupDirs(root)
	for _, dir := range dirs {
		limit := c.memoryLimit(root, dir)
		if limit == Unlimited {
			continue
		}
		usage, _ := number(root, path.Join(dir, c.usage), "")
		cache, _ := number(root, path.Join(dir, "memory.stat"), c.inactiveFile) // the kernel reclaims it on demand
		l.Cgroup, l.Available = min(l.Cgroup, limit), min(l.Available, max(0, limit-max(0, usage-cache)))
	}
	return l
}

// Throttle returns the lowest memory.high of the process's cgroup and its ancestors, or Unlimited. Above it, the kernel slows the
// process down but does not kill it.
func Throttle(root fs.FS) int64 {
	high := int64(Unlimited)
	_, dirs := cgroupDirs(root)
	for _, dir := range dirs {
		high = min(high, limitIn(root, path.Join(dir, "memory.high"), ""))
	}
	return high
}

// ThrottleWarning returns a warning if a node can reach high, the result of Throttle, before its other limits. Otherwise it returns "".
func ThrottleWarning(maxMemory, cgroup, high int64) string {
	if high >= cgroup || maxMemory > 0 && Footprint(maxMemory) <= high {
		return ""
	}
	return fmt.Sprintf("WARNING: the kernel throttles the process above %d MB, the cgroup's memory.high (MemoryHigh in systemd), "+
		"which slows loads and clients. Set maxmemory well below that, or raise memory.high", high>>20)
}

// memoryLimit returns the limit of one cgroup. Only in v1 does that include ancestors that a container cannot see, such as an
// ECS task. The usage of their other children is unknown.
func (c controller) memoryLimit(root fs.FS, dir string) int64 {
	return min(limitIn(root, path.Join(dir, c.limit), ""), limitIn(root, path.Join(dir, "memory.stat"), "hierarchical_memory_limit "))
}

// limitIn is number for a limit. Without a limit, v2 says "max" and v1 nearly 2^63.
func limitIn(root fs.FS, name, prefix string) int64 {
	if n, ok := number(root, name, prefix); ok && n <= Unlimited/2 {
		return n
	}
	return Unlimited
}

// cgroupDirs returns the directories of the process's memory cgroup and of its visible ancestors.
func cgroupDirs(root fs.FS) (c controller, dirs []string) {
	hasMemory := func(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }
	var group string
	for _, line := range lines(root, "/proc/self/cgroup") {
		switch f := strings.SplitN(line, ":", 3); {
		case len(f) < 3:
		case hasMemory(f[1]):
			c, group = cgroupV1, f[2]
		case f[1] == "" && c != cgroupV1:
			c, group = cgroupV2, f[2]
		}
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	for _, line := range lines(root, "/proc/self/mountinfo") {
		before, after, _ := strings.Cut(line, " - ")
		mount, super := strings.Split(before, " "), strings.Split(after, " ")
		if len(mount) < 5 || len(super) < 3 {
			continue
		}
		matches := c == cgroupV2 && super[0] == "cgroup2" || c == cgroupV1 && super[0] == "cgroup" && hasMemory(super[2])
		// A container usually mounts only its own subtree of the hierarchy.
		rel, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(unescape(mount[3]), "/")+"/")
		if !matches || !inside || strings.HasPrefix(rel, "../") {
			continue
		}
		point := unescape(mount[4])
		for rel = path.Clean("/" + rel); rel != "/"; rel = path.Dir(rel) {
			dirs = append(dirs, path.Join(point, rel))
		}
		dirs = append(dirs, point)
	}
	return c, dirs
}

// lines returns the lines of a file, or none if it cannot be read.
func lines(root fs.FS, name string) []string {
	b, err := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	if err != nil {
		return nil
	}
	return strings.Split(string(b), "\n")
}

// number parses the word after prefix in the first line of a file that starts with it.
func number(root fs.FS, name, prefix string) (int64, bool) {
	for _, line := range lines(root, name) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(word, 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
