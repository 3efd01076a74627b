package httpapi

import (
	"context"
	"net"
	"net/http"
)

// RegistryHandler returns the handler of a dedicated port of the schema registry.
func (s *Server) RegistryHandler() http.Handler { return s.registry }

// Serve is like Server.Serve, for a port that belongs to several brokers. h passes each request on to one of them.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	return New(Deps{}).serve(ctx, l, h)
}
