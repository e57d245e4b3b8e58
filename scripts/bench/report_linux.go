package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// column names a server in a table.
type column struct {
	name     string
	threaded bool // it shares the table's column with the same peer without I/O threads
}

// series is one server's figure in each round.
type series struct {
	column
	values []float64
}

// result is one row of a table. Its first series is the one being compared.
type result struct {
	kind, name string
	series     []series
	isRate     bool // higher is better
	isMemory   bool
	heldOut    bool
	firstPeer  int // if above 1, the ratio ignores the series between the first and this one
}

// add records the figure of a round.
func (r *result) add(c column, value float64) {
	i := slices.IndexFunc(r.series, func(s series) bool { return s.column == c })
	if i < 0 {
		i, r.series = len(r.series), append(r.series, series{column: c})
	}
	r.series[i].values = append(r.series[i].values, value)
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func percentile(values []float64, percent float64) float64 {
	return slices.Sorted(slices.Values(values))[int(float64(len(values)-1)*percent/100)]
}

// lead is above 1 if the figure a is better than b.
func (r result) lead(a, b float64) float64 {
	if r.isRate {
		return a / b
	}
	return b / a
}

// ratio is the lead over the best peer. The lead over a peer is the median of the leads in each round, which cancels slow changes
// in the host's speed.
func (r result) ratio() float64 { return median(r.leads()) }

// leads returns each round's lead over the best peer, or one infinite lead without peers.
func (r result) leads() []float64 {
	least := []float64{math.Inf(1)}
	for _, peer := range r.series[max(r.firstPeer, 1):] {
		leads := make([]float64, len(peer.values))
		for i, ours := range r.series[0].values {
			leads[i] = r.lead(ours, peer.values[i])
		}
		if median(leads) < median(least) {
			least = leads
		}
	}
	return least
}

// format rounds a figure to the significant digits that the noise allows: three for memory, and otherwise two.
func (r result) format(value float64) string {
	digits := 2
	if r.isMemory {
		digits = 3
	}
	text := strconv.FormatFloat(value, 'e', digits-1, 64)
	_, exponent, finite := strings.Cut(text, "e")
	if !finite {
		return text
	}
	return strconv.FormatFloat(must(strconv.ParseFloat(text, 64)), 'f', max(digits-1-must(strconv.Atoi(exponent)), 0), 64)
}

// cell returns the figure of a server, with a dagger if it was better with I/O threads.
func (r result) cell(name string) string {
	text, best := "", 0.0
	for _, s := range r.series {
		if value := median(s.values); s.name == name && (text == "" || r.lead(value, best) > 1) {
			text, best = r.format(value), value
			if s.threaded {
				text += "†"
			}
		}
	}
	return text
}

// ratioCell returns the ratio and its range over the rounds. If the printed range includes 1, the ratio is noise and reads "level".
func (r result) ratioCell() string {
	ratio, leads := r.format(r.ratio()), r.leads()
	if len(leads) == 1 {
		return ratio
	}
	low, high := r.format(slices.Min(leads)), r.format(slices.Max(leads))
	if must(strconv.ParseFloat(low, 64)) <= 1 && must(strconv.ParseFloat(high, 64)) >= 1 {
		ratio = "level"
	}
	return fmt.Sprintf("%s (%s–%s)", ratio, low, high)
}

// row returns the Markdown of a result.
func (r result) row(names []string) string {
	row := "| " + r.name + " |"
	for _, name := range names {
		row += " " + r.cell(name) + " |"
	}
	if len(r.series) < 2 {
		return row + " |"
	}
	return row + " " + r.ratioCell() + " |"
}

func namesOf(results ...result) (names []string) {
	for _, r := range results {
		for _, s := range r.series {
			if !slices.Contains(names, s.name) {
				names = append(names, s.name)
			}
		}
	}
	return names
}

// table returns a Markdown table after a blank line, or nothing without results.
func table(title string, results ...result) string {
	if len(results) == 0 {
		return ""
	}
	names := namesOf(results...)
	text := fmt.Sprintf("\n| %s | %s | Ratio |\n|---|%s\n", title, strings.Join(names, " | "), strings.Repeat("--:|", len(names)+1))
	for _, r := range results {
		text += r.row(names) + "\n"
	}
	return text
}

// replaceSection replaces the text between the two marker comments of a suite.
func replaceSection(page, suite, text string) (string, error) {
	begin, end := "<!-- "+suite+" -->\n", "<!-- end of "+suite+" -->"
	before, rest, _ := strings.Cut(page, begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return "", fmt.Errorf("the manual has no section for the suite %s", suite)
	}
	return before + begin + text + end + after, nil
}
