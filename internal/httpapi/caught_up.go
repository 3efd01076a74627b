package httpapi

import "net/http"

// caughtUp serves GET /caught-up, the probe for rolling restarts: 200 if this broker is ready and the cluster has all
// the redundancy back that it contributes. Like /ready it is about this broker only, so the next one may stop when all
// brokers respond with 200.
func (s *Server) caughtUp(w http.ResponseWriter, _ *http.Request) {
	if !s.deps.Ready() {
		answer(w, http.StatusServiceUnavailable, "not ready"+s.waiting())
		return
	}
	if s.deps.Cluster != nil {
		if reason := s.deps.Cluster.Behind(); reason != "" {
			answer(w, http.StatusServiceUnavailable, "not caught up: "+reason)
			return
		}
	}
	answer(w, http.StatusOK, "caught up")
}
