// Package prom writes metrics in Prometheus' text format. The caller adds its own metrics to a Page. AddGo and
// AddProcess add the standard runtime and process metrics. It has no registry and no state: a page is built for each
// request and written once.
//
// docs/contributing/adr/0005-metrics-are-written-without-client-golang.md explains why client_golang is not used.
package prom

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"math"
	"slices"
	"strconv"
)

// ContentType is the media type of a written Page.
const ContentType = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"

// Metric describes a metric.
type Metric struct {
	name, help string
	labels     []string
	byName     []int // indexes of labels, in the order of their names
}

// New describes a metric. help must be one line without backslashes. Label values are passed in the order of labels,
// and written sorted by label name.
func New(name, help string, labels ...string) *Metric {
	m := &Metric{name: name, help: help, labels: labels, byName: make([]int, len(labels))}
	for i := range labels {
		m.byName[i] = i
	}
	slices.SortFunc(m.byName, func(a, b int) int { return cmp.Compare(labels[a], labels[b]) })
	return m
}

// Page is the body of one metrics response. The zero value is empty. It is not safe for concurrent use.
type Page struct {
	families map[*Metric]*family

	// text has the formatted labels and lines of all samples. A page can have hundreds of thousands, and without pointers
	// they cost the garbage collector nothing.
	text []byte

	// Formatted labels are long, and often the same for several consecutive metrics, so the most recently formatted labels
	// are cached.
	lastNames, lastValues []string
	lastLabels            span
}

// span is a part of Page.text.
type span struct{ start, end uint32 }

func (p *Page) textOf(s span) []byte { return p.text[s.start:s.end] }

// textSince returns what has been appended since the text had the given length.
func (p *Page) textSince(length int) span {
	return span{start: uint32(length), end: uint32(len(p.text))}
}

// family holds the samples of a metric.
type family struct {
	*Metric
	kind    string
	samples []sample
}

// sample is a metric's output for one set of labels: one line for a gauge or counter, and several for a histogram or
// summary.
type sample struct {
	labels span // in exposition format, without braces
	value  float64
	lines  span
}

// Gauge adds the value of a gauge.
func (p *Page) Gauge(m *Metric, v float64, labels ...string) {
	p.add(m, "gauge", sample{labels: p.join(m, labels), value: v})
}

// Counter adds the value of a counter.
func (p *Page) Counter(m *Metric, v float64, labels ...string) {
	p.add(m, "counter", sample{labels: p.join(m, labels), value: v})
}

// Bucket is a bucket of a histogram, or a quantile of a summary.
type Bucket struct {
	// Bound is the bucket's upper bound, or the quantile.
	Bound float64
	// Value is how many observations are at most Bound, or the value at the quantile.
	Value float64
}

// Histogram adds a histogram of count observations. It adds the +Inf bucket itself.
func (p *Page) Histogram(m *Metric, buckets []Bucket, sum float64, count uint64, labels ...string) {
	buckets = append(slices.Clip(buckets), Bucket{math.Inf(1), float64(count)})
	p.distribution(m, "histogram", "_bucket", "le", buckets, sum, count, labels)
}

// Summary adds a summary of count observations.
func (p *Page) Summary(m *Metric, quantiles []Bucket, sum float64, count uint64, labels ...string) {
	p.distribution(m, "summary", "", "quantile", quantiles, sum, count, labels)
}

func (p *Page) distribution(m *Metric, kind, suffix, bound string, buckets []Bucket, sum float64, count uint64,
	values []string) {
	joined := p.join(m, values)
	labels, start := p.textOf(joined), len(p.text)
	bucket := m.name + suffix + "{" + string(labels)
	if len(labels) > 0 {
		bucket += ","
	}
	bucket += bound + `="`
	for _, b := range buckets {
		p.text = append(appendNumber(append(p.text, bucket...), b.Bound), `"} `...)
		p.text = append(appendNumber(p.text, b.Value), '\n')
	}
	p.text = appendLine(p.text, m.name+"_sum", labels, sum)
	p.text = appendLine(p.text, m.name+"_count", labels, float64(count))
	p.add(m, kind, sample{labels: joined, lines: p.textSince(start)})
}

// withRoom doubles the capacity of a slice that has no room for n more elements. append adds only a quarter to a large
// slice, and so allocates five times its final size.
func withRoom[T any](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return slices.Grow(s, len(s)+n)
}

func (p *Page) add(m *Metric, kind string, s sample) {
	f := p.families[m]
	if f == nil {
		if p.families == nil {
			p.families = map[*Metric]*family{}
		}
		f = &family{Metric: m, kind: kind}
		p.families[m] = f
	}
	f.samples = append(withRoom(f.samples, 1), s)
}

// appendEscaped appends a label value in the exposition format.
func appendEscaped(b []byte, value string) []byte {
	for i := range len(value) {
		switch c := value[i]; c {
		case '\\', '"':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, `\n`...)
		default:
			b = append(b, c)
		}
	}
	return b
}

// join formats labels for the exposition format.
func (p *Page) join(m *Metric, values []string) span {
	if len(m.labels) == 0 {
		return span{}
	}
	if slices.Equal(p.lastNames, m.labels) && slices.Equal(p.lastValues, values) {
		return p.lastLabels
	}
	const usualMaxBytes = 1024
	start, b := len(p.text), withRoom(p.text, usualMaxBytes)
	for i, l := range m.byName {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, m.labels[l]...), `="`...)
		b = append(appendEscaped(b, values[l]), '"')
	}
	p.text = b
	p.lastNames, p.lastValues, p.lastLabels = m.labels, append(p.lastValues[:0], values...), p.textSince(start)
	return p.lastLabels
}

// Write writes the page, sorted by name and labels. If several samples have the same labels, it writes only the first,
// because Prometheus would reject the whole page for a duplicate.
func (p *Page) Write(to io.Writer) error {
	families := make([]*family, 0, len(p.families))
	for _, f := range p.families {
		families = append(families, f)
	}
	slices.SortFunc(families, func(a, b *family) int { return cmp.Compare(a.name, b.name) })
	w := bufio.NewWriterSize(to, 32<<10)
	byLabels := func(a, b sample) int { return bytes.Compare(p.textOf(a.labels), p.textOf(b.labels)) }
	for _, f := range families {
		_, _ = w.WriteString("# HELP " + f.name + " " + f.help + "\n# TYPE " + f.name + " " + f.kind + "\n")
		slices.SortStableFunc(f.samples, byLabels)
		for i, s := range f.samples {
			switch {
			case i > 0 && byLabels(s, f.samples[i-1]) == 0:
			case s.lines != span{}:
				_, _ = w.Write(p.textOf(s.lines))
			default:
				_, _ = w.Write(appendLine(w.AvailableBuffer(), f.name, p.textOf(s.labels), s.value))
			}
		}
	}
	return w.Flush() // returns the error of any earlier write
}

func appendLine(line []byte, name string, labels []byte, v float64) []byte {
	line = append(line, name...)
	if len(labels) > 0 {
		line = append(line, '{')
		line = append(line, labels...)
		line = append(line, '}')
	}
	return append(appendNumber(append(line, ' '), v), '\n')
}

// appendNumber appends a number in Prometheus' format, which matches Go's for infinities and NaN.
func appendNumber(b []byte, v float64) []byte { return strconv.AppendFloat(b, v, 'g', -1, 64) }
