package stat

import (
	"strconv"
	"strings"
)

// Series is the current value of one numeric field.
type Series struct {
	Name, Help string
	Kind       Kind
	Label      string             // "" unless the field is Labelled
	Values     map[string]float64 // by label value, which is valid UTF-8; an unlabelled field has only the key ""
}

// Series reads every numeric field. If two sections use one name, the first wins.
func (r *Registry) Series() (all []Series) {
	seen, samples := map[string]bool{}, new([]taken)
	for _, section := range r.sections {
		for _, f := range section.fields {
			if f.kind == Text || seen[f.name] {
				continue
			}
			seen[f.name] = true
			s := Series{Name: f.name, Help: f.help, Kind: f.kind, Label: f.label, Values: map[string]float64{}}
			if f.each != nil {
				f.each(s.add)
			} else {
				s.Values[""], _ = strconv.ParseFloat(f.read(samples), 64) // this package formatted it
			}
			all = append(all, s)
		}
	}
	return all
}

// add merges values whose labels collide, because Prometheus rejects duplicate series. Counters add up; of gauges, the largest wins.
func (s Series) add(label string, value float64) {
	label = validLabel(label)
	if old, ok := s.Values[label]; ok && s.Kind == Gauge {
		s.Values[label] = max(old, value)
		return
	}
	s.Values[label] += value
}

func validLabel(label string) string { return strings.ToValidUTF8(label, "\uFFFD") }
