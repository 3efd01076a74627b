package sasl

import (
	"slices"
	"sync/atomic"
	"time"
)

// Server is the SASL configuration of one listener, with its authentication counters. Only the counters change after it
// is created.
type Server struct {
	// Mechanisms are the enabled mechanisms.
	Mechanisms []Mechanism
	// MaxFrameBytes is the largest frame that a client may send before it has authenticated
	// (sasl.server.max.receive.size).
	MaxFrameBytes int
	// FailureDelay is how long the response to a failed authentication is delayed
	// (connection.failed.authentication.delay.ms).
	FailureDelay time.Duration
	// MaxSession is the maximum session lifetime by mechanism (connections.max.reauth.ms). A mechanism without an entry
	// has no limit.
	MaxSession map[string]time.Duration

	// Succeeded and Failed count authentications.
	Succeeded, Failed atomic.Uint64
	// Expired counts connections that were closed because the client didn't reauthenticate in time.
	Expired atomic.Uint64
}

// Names returns the names of the enabled mechanisms, as advertised to clients.
func (s *Server) Names() []string {
	names := make([]string, len(s.Mechanisms))
	for i, m := range s.Mechanisms {
		names[i] = m.Name()
	}
	return names
}

// Mechanism returns the mechanism with this name, or nil.
func (s *Server) Mechanism(name string) Mechanism {
	i := slices.IndexFunc(s.Mechanisms, func(m Mechanism) bool { return m.Name() == name })
	if i < 0 {
		return nil
	}
	return s.Mechanisms[i]
}

// Lifetime returns how long a session is valid: until the client's credential expires, or for MaxSession if that is
// shorter. limited is false if the session never expires.
func (s *Server) Lifetime(mechanism string, l *Login, now time.Time) (d time.Duration, limited bool) {
	d = s.MaxSession[mechanism]
	limited = d > 0
	if !l.ExpiresAt.IsZero() {
		if left := max(l.ExpiresAt.Sub(now), 0); !limited || left < d {
			d = left
		}
		limited = true
	}
	return d.Truncate(time.Millisecond), limited
}
