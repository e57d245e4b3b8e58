package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// group is the results of one kind, from the lowest ratio to the highest.
type group struct {
	kind    string
	results []result
}

// groups returns the kinds in the order of their first results.
func groups(results []result) (all []group) {
	for _, r := range results {
		if !slices.ContainsFunc(all, func(g group) bool { return g.kind == r.kind }) {
			all = append(all, newGroup(r.kind, slices.DeleteFunc(slices.Clone(results), func(o result) bool { return o.kind != r.kind })))
		}
	}
	return all
}

func newGroup(kind string, results []result) group {
	return group{kind, slices.SortedFunc(slices.Values(results), func(a, b result) int { return cmp.Compare(a.ratio(), b.ratio()) })}
}

func (g group) median() float64 {
	ratios := make([]float64, len(g.results))
	for i, r := range g.results {
		ratios[i] = r.ratio()
	}
	return median(ratios)
}

// summary returns a Markdown table with a row for each kind, for the workloads in and outside the PGO profile, and for all.
func summary(results []result) string {
	var held, trained []result
	for _, r := range results {
		if r.heldOut {
			held = append(held, r)
		} else {
			trained = append(trained, r)
		}
	}
	var b strings.Builder
	b.WriteString("\n| Kind | Workloads | Below 1.0 | Median | Lowest | Highest |\n|---|--:|--:|--:|---|---|\n")
	for _, g := range append(groups(results), newGroup("All", results), newGroup("In the PGO profile", trained), newGroup("**Held out**", held)) {
		if len(g.results) == 0 {
			continue
		}
		behind := len(slices.DeleteFunc(slices.Clone(g.results), func(r result) bool { return r.ratio() >= 1 }))
		low, high := g.results[0], g.results[len(g.results)-1]
		fmt.Fprintf(&b, "| %s | %d | %d | %s | %s %s | %s %s |\n", g.kind, len(g.results), behind,
			low.format(g.median()), low.format(low.ratio()), low.name, high.format(high.ratio()), high.name)
	}
	return b.String()
}

// svg plots one dot per workload and one line per kind, on a logarithmic axis.
func svg(results []result) string {
	const left, width, line = 110.0, 620.0, 30
	all, sorted := groups(results), newGroup("", results).results
	low, high := math.Floor(math.Log2(min(sorted[0].ratio(), 0.5))), math.Ceil(math.Log2(max(sorted[len(sorted)-1].ratio(), 2)))
	x := func(ratio float64) float64 { return left + width*(math.Log2(ratio)-low)/(high-low) }
	bottom := line*len(all) + 10

	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="760" height="%d" font-family="sans-serif" font-size="13">`+"\n", bottom+45)
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	for power := low; power <= high; power++ {
		ratio, color := math.Exp2(power), "#ddd"
		if power == 0 {
			color = "#333"
		}
		fmt.Fprintf(&b, `<path d="M%.0f 5V%d" stroke="%s"/><text x="%.0[1]f" y="%[4]d" text-anchor="middle">%[5]g</text>`+"\n", x(ratio), bottom, color, bottom+15, ratio)
	}
	fmt.Fprintf(&b, `<text x="%.0f" y="%d" text-anchor="middle">CPU of the better peer divided by Sextant's; one dot per workload</text>`+"\n", left+width/2, bottom+36)
	for row, g := range all {
		y := line*row + 22
		fmt.Fprintf(&b, `<text x="10" y="%d">%s</text>`+"\n", y+4, html.EscapeString(g.kind))
		for i, r := range g.results {
			color := "#1f6fb2"
			if r.ratio() < 1 {
				color = "#d1495b"
			}
			fmt.Fprintf(&b, `<circle cx="%.0f" cy="%d" r="3" fill="%s" opacity=".7"><title>%s: %.2f</title></circle>`+"\n",
				x(r.ratio()), y+i%3*6-6, color, html.EscapeString(r.name), r.ratio())
		}
	}
	return b.String() + "</svg>\n"
}
