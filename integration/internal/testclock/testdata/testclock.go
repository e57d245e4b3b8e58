package main

import (
	"os"
	"syscall"
	"unsafe"
)

//go:linkname runtimeClock runtime.vdsoClockgettimeSym
var runtimeClock uintptr

// For testclock_amd64.s.
//
//nolint:unused // only the assembly reads them
var (
	testClockReal   uintptr        // the kernel's clock_gettime
	testClockOffset unsafe.Pointer // to the seconds to add
)

func testClockAddress() uintptr

func init() {
	path := os.Getenv("SEXTANT_TEST_CLOCK")
	if path == "" {
		return
	}
	file, err := os.Open(path)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	offset, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	if runtimeClock == 0 {
		panic("testclock: the kernel provides no vDSO")
	}
	testClockReal, testClockOffset = runtimeClock, unsafe.Pointer(&offset[0])
	runtimeClock = testClockAddress()
}
