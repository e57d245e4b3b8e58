// Package metrics exports a process's state to Prometheus. Its collectors read existing counters during a scrape, so commands do no
// work for them.
package metrics

import (
	"bytes"
	"errors"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

const prefix = "sextant_"

// Source is a group of metrics: a Process, Data, Cluster or Health.
type Source interface{ collect(sink) }

// Exporter renders its sources. It is safe for concurrent use.
type Exporter struct{ registry *prometheus.Registry }

// New returns an Exporter with a registry of its own, because one process may embed several nodes.
func New(sources ...Source) Exporter {
	r := prometheus.NewRegistry()
	r.MustRegister(collector(sources), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return Exporter{r}
}

// Text returns the metrics in the text exposition format. With an error, it still returns the valid ones.
func (e Exporter) Text() ([]byte, error) {
	families, err := e.registry.Gather()
	var text bytes.Buffer
	for _, f := range families {
		_, failed := expfmt.MetricFamilyToText(&text, f)
		err = errors.Join(err, failed)
	}
	return text.Bytes(), err
}

type collector []Source

// Describe sends nothing, which makes the collector unchecked: the set of metrics changes with the node's role.
func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, source := range c {
		source.collect(out)
	}
}

// sink receives the samples of one scrape. Its methods take labels as name, value pairs.
type sink chan<- prometheus.Metric

func describe(name, help string, labels ...string) *prometheus.Desc {
	pairs := prometheus.Labels{}
	for i := 0; i < len(labels); i += 2 {
		pairs[labels[i]] = strings.ToValidUTF8(labels[i+1], "\uFFFD")
	}
	return prometheus.NewDesc(prefix+name, help, nil, pairs)
}

func (s sink) send(m prometheus.Metric, err error) {
	if err != nil {
		m = prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
	}
	s <- m
}

func (s sink) sample(kind prometheus.ValueType, name, help string, value float64, labels ...string) {
	s.send(prometheus.NewConstMetric(describe(name, help, labels...), kind, value))
}

func (s sink) gauge(name, help string, value float64, labels ...string) {
	s.sample(prometheus.GaugeValue, name, help, value, labels...)
}

func (s sink) flag(name, help string, on bool, labels ...string) {
	value := 0.0
	if on {
		value = 1
	}
	s.gauge(name, help, value, labels...)
}
