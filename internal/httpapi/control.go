package httpapi

import (
	"net/http"

	"github.com/kbroker/kbroker/internal/config"
)

const controlOff = "the control API for tests is disabled; enable it with --control=on"

// control returns the handler of /v1. The control API bypasses all ACLs, so even reading is restricted to
// administrators.
func (s *Server) control() http.Handler {
	if s.deps.Control == nil {
		return off(controlOff)
	}
	return s.deps.Guard.For(config.APIControl).RequireAdmin(http.StripPrefix("/v1", s.deps.Control), writeText)
}

// off returns the handler for a disabled feature, which rejects every request with the given reason.
func off(reason string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusForbidden, reason) })
}
