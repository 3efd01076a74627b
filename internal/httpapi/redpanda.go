package httpapi

import (
	"net/http"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/redpanda"
)

// RedpandaAdmin serves the Redpanda Admin API endpoints that Docker Compose files commonly call. *admin.API implements
// it.
type RedpandaAdmin interface {
	Status(http.ResponseWriter, *http.Request)
	Health(http.ResponseWriter, *http.Request)
	GetConfig(http.ResponseWriter, *http.Request)
	PutConfig(http.ResponseWriter, *http.Request)
}

// handleRedpanda adds Redpanda's paths. Redpanda's health checks need no authentication, like /ready and /cluster. The
// endpoints for Redpanda's cluster properties need the same permission as the control API, because both can change the
// same settings.
func (s *Server) handleRedpanda(mux *http.ServeMux) {
	admin := s.deps.Redpanda
	if admin == nil {
		return
	}
	protected := func(handler http.HandlerFunc) http.Handler {
		if s.deps.Control == nil {
			return off("Redpanda's cluster properties need the control API, which is disabled. Start the broker with " +
				"--control=on, or set them in /etc/redpanda/.bootstrap.yaml.")
		}
		return s.deps.Guard.For(config.APIControl).RequireAdmin(handler, writeText)
	}
	mux.HandleFunc("GET "+redpanda.StatusPath, admin.Status)
	mux.HandleFunc("GET "+redpanda.HealthPath, admin.Health)
	mux.Handle("GET /public_metrics", s.scrape())
	mux.Handle("GET "+redpanda.ConfigPath, protected(admin.GetConfig))
	mux.Handle("PUT "+redpanda.ConfigPath, protected(admin.PutConfig))
}
