//go:build !amd64 || portable

package vector

func combineFast(Op, []byte, []byte, []byte) (done int) { return 0 }
func countFast([]byte) (count, done int)                { return 0, 0 }
func unpackMaxFast([]byte, []byte) (done int)           { return 0 }
func packFast([]byte, []byte) (done int)                { return 0 }
func histogramFast(*[64]int, []byte) (done int)         { return 0 }
func foldFast(Op, []byte, [][]byte) (done int)          { return 0 }
