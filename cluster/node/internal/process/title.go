package process

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"unsafe"
)

// Title is the memory that ps reads the command line from: the original arguments and environment.
type Title struct {
	Program string // the original os.Args[0]

	mu  sync.Mutex
	mem []byte // guarded by mu
}

// ClaimTitle copies os.Args so that their memory can be overwritten, and returns nil if the layout is
// unexpected. Call it before anything retains an argument. The runtime has already copied the environment.
func ClaimTitle() *Title {
	if len(os.Args) == 0 || os.Args[0] == "" {
		return nil
	}
	first := unsafe.StringData(os.Args[0])
	args := make([]string, len(os.Args))
	for i, a := range os.Args {
		args[i] = strings.Clone(a)
	}
	os.Args = args
	begin, end, ok := titleBounds()
	if !ok || begin != uintptr(unsafe.Pointer(first)) {
		return nil
	}
	return &Title{Program: args[0], mem: unsafe.Slice(first, end-begin)}
}

// titleBounds returns the address range of the arguments and environment; see proc(5).
func titleBounds() (begin, end uintptr, ok bool) {
	b, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return 0, 0, false
	}
	f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:])) // begins with field 3
	if len(f) < 49 {
		return 0, 0, false
	}
	var at [4]uintptr // arg_start, arg_end, env_start, env_end
	for i := range at {
		n, err := strconv.ParseUint(f[45+i], 10, 64)
		if err != nil {
			return 0, 0, false
		}
		at[i] = uintptr(n)
	}
	ok = at[0] != 0 && at[0] < at[1] && at[1] == at[2] && at[2] <= at[3]
	return at[0], at[3], ok
}

// Set replaces the title, truncating it if necessary.
func (s *Title) Set(title string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := copy(s.mem[:len(s.mem)-1], title)
	clear(s.mem[n:])
}
