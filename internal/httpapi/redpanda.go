package httpapi

import "net/http"

// RedpandaAdmin serves the Redpanda Admin API endpoints that Docker Compose files commonly call. *admin.API implements
// it.
type RedpandaAdmin interface {
	Status(http.ResponseWriter, *http.Request)
	Health(http.ResponseWriter, *http.Request)
	GetConfig(http.ResponseWriter, *http.Request)
	PutConfig(http.ResponseWriter, *http.Request)
}

// redpanda returns the handler for a method of RedpandaAdmin.
func (s *Server) redpanda(method func(RedpandaAdmin, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { method(s.deps.Redpanda, w, r) }
}
