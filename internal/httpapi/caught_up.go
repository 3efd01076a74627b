package httpapi

import "net/http"

// caughtUp serves GET /caught-up, the probe for rolling restarts. It responds with 200 if this broker is ready, all of
// its replicas are in sync, it is either a voter or the metadata quorum already has enough voters, and
// --leadership-delay no longer applies. Like /ready, it covers only this broker, so a rolling restart must wait for 200
// from every broker before it stops the next one.
func (s *Server) caughtUp(w http.ResponseWriter, _ *http.Request) {
	if !s.deps.Ready() {
		writeText(w, http.StatusServiceUnavailable, "not ready"+s.waiting())
		return
	}
	if s.deps.Cluster != nil {
		if reason := s.deps.Cluster.Behind(); reason != "" {
			writeText(w, http.StatusServiceUnavailable, "not caught up: "+reason)
			return
		}
	}
	writeText(w, http.StatusOK, "caught up")
}
