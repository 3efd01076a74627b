package httpapi

import (
	"io"
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// maxScrapes is how many requests for /metrics are served concurrently. Further ones are rejected.
const maxScrapes = 4

// scrape returns the handler of the paths with metrics.
func (s *Server) scrape() http.HandlerFunc { return limitConcurrency(s.scrapes, "metrics", s.metrics) }

// metrics serves all metrics, in Prometheus' text format.
func (s *Server) metrics(w http.ResponseWriter, r *http.Request) {
	page := &prom.Page{}
	page.Gauge(prom.New("kbroker_build_info", "Always 1. The label holds the version of the broker.", "version"), 1,
		s.deps.Version)
	page.AddGo()
	page.AddProcess()
	s.requests.collect(page)
	s.rebalances.collect(page)
	newStateCollector(s.deps).collect(page)
	if s.deps.Links != nil {
		s.deps.Links.collect(page)
	}
	s.collectSelf(page)
	s.collectScrub(metricWriter{page})
	if s.deps.Cluster != nil {
		collectCluster(page, s.deps.Cluster)
	}
	if s.deps.Registry != nil {
		s.deps.Registry.Stats(r.Context()).collect(page)
	}
	w.Header().Set("Content-Type", prom.ContentType)
	w.Header().Set("Vary", "Accept-Encoding")
	to := io.Writer(w)
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		packed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid level
		defer func() { _ = packed.Close() }()               // fails if the client has disconnected
		to = packed
	}
	_ = page.Write(to)
}

// acceptsGzip reports whether the client accepts a compressed response.
func acceptsGzip(r *http.Request) bool {
	for encoding := range strings.SplitSeq(strings.Join(r.Header.Values("Accept-Encoding"), ","), ",") {
		name, quality, _ := strings.Cut(strings.ReplaceAll(encoding, " ", ""), ";")
		if strings.EqualFold(name, "gzip") {
			return strings.Trim(quality, "q=0.") != "" || quality == ""
		}
	}
	return false
}
