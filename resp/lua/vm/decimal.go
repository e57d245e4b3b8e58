package vm

import (
	"math"
	"strconv"
)

// AppendNumber appends FormatNumber(f).
func AppendNumber(dst []byte, f float64) []byte {
	if f == math.Trunc(f) && f > -1e14 && f < 1e14 && (f != 0 || !math.Signbit(f)) {
		return strconv.AppendInt(dst, int64(f), 10)
	}
	// A decimal of at most 14 digits that reads back as f is what "%.14g" prints.
	const scale = 1e6
	abs := math.Abs(f)
	scaled := math.Floor(float64(abs*scale) + 0.5)
	if !(abs >= 1e-4 && abs < 1e8) || scaled/scale != abs {
		return append(dst, FormatG(f, 14)...)
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	dst = append(strconv.AppendUint(dst, uint64(scaled)/scale, 10), '.')
	for rest := uint64(scaled) % scale; rest != 0; rest = rest * 10 % scale {
		dst = append(dst, '0'+byte(rest*10/scale))
	}
	return dst
}

// parseShortDecimal parses [-]digits.digits with at most 15 digits. Both operands of the division are exact, so it rounds once.
func parseShortDecimal(s string) (f float64, ok bool) {
	sign := 1.0
	if s != "" && s[0] == '-' {
		sign, s = -1, s[1:]
	}
	if len(s) < 2 || len(s) > 16 {
		return 0, false
	}
	var n, scale int64
	for i := range len(s) {
		switch c := s[i]; {
		case c-'0' <= 9:
			n, scale = n*10+int64(c-'0'), scale*10
		case c == '.' && scale == 0:
			scale = 1
		default:
			return 0, false
		}
	}
	return sign * float64(n) / float64(scale), scale != 0
}
