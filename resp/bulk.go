package resp

import "encoding/binary"

// appendBulk appends b as a bulk string.
func appendBulk(dst, b []byte) []byte {
	if fitsShortBulk(dst, b) {
		return dst[:len(dst)+putShortBulk((*[shortBulkRoom]byte)(dst[len(dst):cap(dst)]), b)]
	}
	dst = append(appendHeader(dst, '$', int64(len(b))), b...)
	return append(dst, '\r', '\n')
}

const (
	shortBulkMax  = 32
	shortBulkRoom = len("$32\r\n\r\n") + shortBulkMax
)

func fitsShortBulk(dst, b []byte) bool {
	return len(b) <= shortBulkMax && cap(dst)-len(dst) >= shortBulkRoom
}

// putShortBulk writes b as a bulk string and returns the length of that. Two moves of a fixed size, which may overlap, are
// cheaper than a call of copy. REQUIRES: len(b) <= shortBulkMax.
func putShortBulk(room *[shortBulkRoom]byte, b []byte) int {
	n, head := len(b), 4
	switch {
	case n > shortBulkMax:
		panic("resp: a long string in putShortBulk")
	case n < 10:
		binary.LittleEndian.PutUint32(room[:], '$'|('0'+uint32(n))<<8|crlf<<16)
	default:
		binary.LittleEndian.PutUint32(room[:], '$'|('0'+uint32(n)/10)<<8|('0'+uint32(n)%10)<<16|'\r'<<24)
		room[4], head = '\n', 5
	}
	text := room[head:][:shortBulkMax+2]
	switch {
	case n >= 16:
		*(*[16]byte)(text), *(*[16]byte)(text[n-16:]) = [16]byte(b), [16]byte(b[n-16:])
	case n >= 8:
		*(*[8]byte)(text), *(*[8]byte)(text[n-8:]) = [8]byte(b), [8]byte(b[n-8:])
	case n >= 4:
		*(*[4]byte)(text), *(*[4]byte)(text[n-4:]) = [4]byte(b), [4]byte(b[n-4:])
	case n > 0:
		text[0], text[n/2], text[n-1] = b[0], b[n/2], b[n-1]
	}
	binary.LittleEndian.PutUint16(text[n:], crlf)
	return head + n + 2
}
