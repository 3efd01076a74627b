package httpapi

import "net/http"

const controlOff = "the control API for tests is disabled; enable it with --control=on"

// control returns what answers below /v1. It gets past all rights, so even reading is for admins.
func (s *Server) control() http.Handler {
	if s.deps.Control == nil {
		return off(controlOff)
	}
	return s.deps.Door.Admin(http.StripPrefix("/v1", s.deps.Control), answer)
}

// off answers for a part that isn't served.
func off(reason string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusForbidden, reason) })
}
