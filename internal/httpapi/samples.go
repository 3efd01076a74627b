package httpapi

import (
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/httpapi/prom"

	"github.com/kbroker/kbroker/internal/base/histogram"
	"github.com/kbroker/kbroker/internal/base/text"
)

// metricWriter adds metrics to a page, so that a metric's name, help and value are given in one call. Each name may be
// used only once.
type metricWriter struct{ page *prom.Page }

// gauge adds a gauge without labels.
func (s metricWriter) gauge(name, help string, v float64) { s.gauges(name, help)(v) }

// counter adds a counter without labels.
func (s metricWriter) counter(name, help string, v float64) { s.counters(name, help)(v) }

// gauges declares a gauge with labels, and returns a function that adds its samples. A gauge without samples is omitted
// from the output.
func (s metricWriter) gauges(name, help string, labels ...string) sample {
	return samples(s.page.Gauge, prom.New(name, help, labels...))
}

// counters is like gauges, for a counter.
func (s metricWriter) counters(name, help string, labels ...string) sample {
	return samples(s.page.Counter, prom.New(name, help, labels...))
}

// addHistogram adds the samples of a histogram, in seconds.
func addHistogram(page *prom.Page, m *prom.Metric, h *histogram.Durations, labels ...string) {
	var buckets []prom.Bucket
	count, sum := h.Read(func(bound time.Duration, count uint64) {
		buckets = append(buckets, prom.Bucket{Bound: bound.Seconds(), Value: float64(count)})
	})
	page.Histogram(m, buckets, sum.Seconds(), count, labels...)
}

// sample adds a metric's value for the given label values.
type sample func(v float64, labels ...string)

// samples returns a function that adds samples of m. It converts labels to valid UTF-8, because Prometheus rejects the
// whole page if a single label is invalid.
func samples(add func(*prom.Metric, float64, ...string), m *prom.Metric) sample {
	return func(v float64, labels ...string) {
		for i := range labels {
			labels[i] = label(labels[i])
		}
		add(m, v, labels...)
	}
}

// maxLabel bounds the length of a label, in bytes. Clients may choose group names of up to 32 KiB.
const maxLabel = 256

// label converts a client-chosen name to a valid label. It is idempotent.
func label(name string) string {
	shown := text.Printable(name[:min(len(name), maxLabel)])
	if len(name) <= maxLabel && len(shown) <= maxLabel {
		return shown
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name))
	end := fmt.Sprintf("...%016x", hash.Sum64())
	return strings.ToValidUTF8(shown[:maxLabel-len(end)], "") + end
}
