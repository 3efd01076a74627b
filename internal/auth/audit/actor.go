// Package audit logs who was denied what, and who changed what. docs/running/monitoring.md lists the lines.
//
// Lines have names, and never config values, credentials or tokens. All text from clients passes through
// logger.Untrusted. Denials are limited, because any client can cause them. Changes are never dropped.
package audit

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/logger"
)

// Actor is the sender of a request.
type Actor struct {
	// User is a principal, such as User:alice.
	User string
	// Host is the IP address, or empty if there is none.
	Host string
}

// Internal is the actor of what no client has requested. It can't be mistaken for a principal, which has a colon.
var Internal = Actor{User: "internal"}

// ActorOf returns the client of a session.
func ActorOf(s *auth.Session) Actor {
	a := Actor{User: s.Principal.String()}
	if s.Host.IsValid() {
		a.Host = s.Host.String()
	}
	return a
}

// Attrs returns the attributes that name the actor in a log line.
func (a Actor) Attrs() []slog.Attr { return []slog.Attr{name("user", a.User), name("host", a.Host)} }

type actorKey struct{}

// WithActor returns a context for the work of an HTTP request.
func WithActor(ctx context.Context, a Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// ActorIn returns the actor of WithActor, or Internal if the context has none.
func ActorIn(ctx context.Context) Actor {
	if a, ok := ctx.Value(actorKey{}).(Actor); ok {
		return a
	}
	return Internal
}

// name returns an attribute whose value a client has chosen.
func name(key, value string) slog.Attr { return slog.String(key, logger.Untrusted(value)) }
