package httpapi

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// RegistryPath is the path below which the schema registry is served.
const RegistryPath = "/registry"

// Registry is the schema registry.
type Registry struct {
	// Handler receives paths relative to RegistryPath. It is nil if the registry's API is disabled.
	Handler http.Handler
	// Wrap, if set, is a middleware that gets requests before they are authenticated.
	Wrap func(http.Handler) http.Handler
	// Reject writes an error in the format that registry clients expect.
	Reject httpauth.RejectFunc
	Stats  func(context.Context) RegistryStats
	CORS   CORS
}

// RegistryStats are the metrics of the schema registry.
type RegistryStats struct {
	// Schemas counts schema IDs by type. Only the leader of the schemas topic reports these counts, so that sums over all
	// brokers are correct. On other brokers, Schemas is nil. Subjects and Versions exclude deleted ones, and are valid
	// only if Schemas is not nil.
	Schemas            map[string]int
	Subjects, Versions int
	// Errors counts this broker's error responses by error code.
	Errors map[string]uint64
	// Rejections counts the records that failed schema validation on this broker.
	Rejections []RejectedRecords
}

// RejectedRecords counts the records of a topic that failed schema validation for one reason.
type RejectedRecords struct {
	Topic, Reason string
	Count         uint64
}

func (s *Server) hasRegistry() bool { return s.deps.Registry != nil && s.deps.Registry.Handler != nil }

func (s *Server) serveRegistryAPI(w http.ResponseWriter, r *http.Request) {
	s.deps.Registry.Handler.ServeHTTP(w, r)
}

func (s *Server) rejectRegistryRequest(w http.ResponseWriter, status int, reason string) {
	if s.hasRegistry() {
		s.deps.Registry.Reject(w, status, reason)
		return
	}
	httpjson.WriteBare(w, status, fmt.Appendf(nil, `{"error_code":%d,"message":%q}`, status, reason))
}

// mountRegistry creates the registry's handlers from the guarded handler of its route.
func (s *Server) mountRegistry(guarded http.Handler) {
	if !s.hasRegistry() {
		s.registry = guarded
		return
	}
	r := s.deps.Registry
	s.registryAPI = guarded
	if r.Wrap != nil {
		s.registryAPI = r.Wrap(guarded)
	}
	s.registry = r.CORS.wrap(s.deps.Guard.RejectCrossSite(s.registryAPI, r.Reject))
}

// RegistryAPI returns the registry's handler, or nil if the registry is disabled. It authenticates requests, but the
// caller must reject cross-site ones.
func (s *Server) RegistryAPI() http.Handler { return s.registryAPI }

// subjectsHint responds to a registry client whose URL lacks RegistryPath. Such clients show the message of an error
// only if it has the registry's format.
func (s *Server) subjectsHint(w http.ResponseWriter, _ *http.Request) {
	hint := "The schema registry is served below " + RegistryPath + " on this port: add that path to the registry's URL"
	if !s.hasRegistry() {
		hint += ", and start the broker with --registry=on"
	}
	httpjson.WriteBare(w, http.StatusNotFound, []byte(`{"error_code":404,"message":"`+hint+`"}`))
}

// withRegistry routes the registry's paths to the registry, and all others to rest. Registry requests must bypass
// http.ServeMux, whose path cleaning would alter subject names.
func (s *Server) withRegistry(rest http.Handler) http.Handler {
	registry := http.StripPrefix(RegistryPath, s.registry)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if below, ok := strings.CutPrefix(r.URL.Path, RegistryPath); ok && (below == "" || below[0] == '/') {
			registry.ServeHTTP(w, r)
			return
		}
		rest.ServeHTTP(w, r)
	})
}

// ServeRegistry is like Serve, for a dedicated port that serves only the schema registry, at the root path.
func (s *Server) ServeRegistry(ctx context.Context, l net.Listener) error {
	return s.serve(ctx, l, s.registry)
}

func (stats RegistryStats) collect(page *prom.Page) {
	if stats.Schemas != nil {
		page.Gauge(prom.New("kbroker_registry_subjects", "Subjects in the schema registry, excluding deleted ones."),
			float64(stats.Subjects))
		page.Gauge(prom.New("kbroker_registry_versions", "Versions of all subjects, excluding deleted ones."),
			float64(stats.Versions))
	}
	schemas := prom.New("kbroker_registry_schemas", "Schema IDs by schema type.", "type")
	for _, language := range slices.Sorted(maps.Keys(stats.Schemas)) {
		page.Gauge(schemas, float64(stats.Schemas[language]), language)
	}
	errorCounts := prom.New("kbroker_registry_refusals_total", "Error responses of the schema registry, by error code.",
		"code")
	for _, code := range slices.Sorted(maps.Keys(stats.Errors)) {
		page.Counter(errorCounts, float64(stats.Errors[code]), code)
	}
	rejected := prom.New("kbroker_schema_validation_rejected_records_total", "Records that failed schema validation.",
		"topic", "reason")
	for _, r := range stats.Rejections {
		page.Counter(rejected, float64(r.Count), r.Topic, r.Reason)
	}
}
