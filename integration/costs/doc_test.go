// Package costs counts the work of each operation on real processes: bytes, system calls and peak memory. It compares each count with a
// bound that follows from the operation's job. It measures no times, so it passes on a busy machine.
package costs
