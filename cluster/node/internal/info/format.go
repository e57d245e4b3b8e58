package info

import (
	"strconv"

	"github.com/sextantdb/sextant/store/stat"
)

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
			return twoDecimals(f, unit)
		}
		f /= 1024
	}
	return ""
}

func twoDecimals(f float64, unit string) string {
	return string(append(stat.AppendFixed(make([]byte, 0, 32), f, 2), unit...))
}

func percent(part, whole int64) string {
	if whole <= 0 {
		return "0.00%"
	}
	return twoDecimals(100*float64(part)/float64(whole), "%")
}

func ratio(a, b int64) float64 {
	if b <= 0 {
		return 1
	}
	return float64(a) / float64(b)
}

func micros(nanos func() int64) func() int64 { return func() int64 { return nanos() / 1000 } }
