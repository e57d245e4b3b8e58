//go:build !amd64 || portable

package rdb

func crcFast(crc uint64, p []byte) (uint64, []byte) { return crc, p }
