package observe

// RequestBytes returns the size of argv as a RESP array of bulk strings.
func RequestBytes(argv [][]byte) int64 {
	n := headerBytes(len(argv))
	for _, arg := range argv {
		n += headerBytes(len(arg)) + len(arg) + len("\r\n")
	}
	return int64(n)
}

// MaxRequestBytes returns an upper bound on RequestBytes that is cheaper to compute.
func MaxRequestBytes(argv [][]byte) int64 {
	const framing = 32
	n := framing * len(argv)
	for _, arg := range argv {
		n += len(arg)
	}
	return int64(n)
}

func headerBytes(length int) int {
	n := len("$0\r\n")
	for ; length >= 10; length /= 10 {
		n++
	}
	return n
}
