// Package plural formats counts for the messages of the tools.
package plural

import "strconv"

// Count returns a number and its noun, such as "1,000 keys".
func Count[N int | int64](n N, noun string) string {
	digits := strconv.FormatInt(int64(n), 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits + " " + inflect(n, noun)
}

// Ungrouped is Count without separators, for lines that scripts may parse.
func Ungrouped[N int | int64](n N, noun string) string {
	return strconv.FormatInt(int64(n), 10) + " " + inflect(n, noun)
}

func inflect[N int | int64](n N, noun string) string {
	if n != 1 {
		return noun + "s"
	}
	return noun
}
