package wire

import "fmt"

// errIsolated is the reason for resetting the connections of an isolated server.
var errIsolated = fmt.Errorf("the broker is isolated from its clients: %w", ErrInjected)

// SetSuspended suspends or resumes the server, like SIGSTOP and SIGCONT. While it is suspended, no request is handled
// and no response is sent. Connections stay open.
func (s *Server) SetSuspended(suspended bool) {
	wasSuspended := s.suspended.Swap(suspended)
	if suspended || !wasSuspended {
		return
	}

	// Wake the readers, and send the responses that became ready in the meantime.
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		s.goroutines.Go(func() { // use a goroutine, because sending may block on a slow peer
			c.mu.Lock()
			c.changed.Broadcast()
			if c.head == nil || c.dead {
				c.mu.Unlock()
				return
			}
			c.advanceQueue(c.head)
		})
	}
}

// SetIsolated starts or ends a simulated network outage, during which all existing and new connections are reset.
func (s *Server) SetIsolated(isolated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isolated = isolated
	if isolated {
		for c := range s.conns {
			c.kill(errIsolated)
		}
	}
}
