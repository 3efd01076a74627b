package httpapi

import (
	"net/http"

	"github.com/kbroker/kbroker/internal/config"
)

// console returns the handler of /ui and the paths below it.
func (s *Server) console() http.Handler {
	if s.deps.Console == nil {
		return off("the console is disabled; enable it with --ui read or --ui write")
	}
	return s.deps.Guard.For(config.APIConsole).Authenticate(s.deps.Console, writeText)
}
