package info

import "strconv"

func constant(s string) func() string { return func() string { return s } }

func zero() int64 { return 0 }

func boolInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// human renders bytes as INFO's _human fields do.
func human(n int64) string {
	f := float64(n)
	for _, unit := range []string{"B", "K", "M", "G", "T", "P"} {
		if f < 1024 || unit == "P" {
			if unit == "B" {
				return strconv.FormatInt(n, 10) + "B"
			}
			return strconv.FormatFloat(f, 'f', 2, 64) + unit
		}
		f /= 1024
	}
	return ""
}

func percent(part, whole int64) string {
	if whole <= 0 {
		return "0.00%"
	}
	return strconv.FormatFloat(100*float64(part)/float64(whole), 'f', 2, 64) + "%"
}

func ratio(a, b int64) float64 {
	if b <= 0 {
		return 1
	}
	return float64(a) / float64(b)
}

func micros(nanos func() int64) func() int64 { return func() int64 { return nanos() / 1000 } }
