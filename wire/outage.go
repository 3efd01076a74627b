package wire

import "fmt"

// errCutOff ends the connections of a server that is cut off. They end as broken ones do.
var errCutOff = fmt.Errorf("the broker is isolated from its clients: %w", ErrInjected)

// SetSuspended makes the server act as if its process were stopped, or ends that. While it is suspended, no request is
// handled and no answer is sent. Connections stay open.
func (s *Server) SetSuspended(suspended bool) {
	if !s.suspended.CompareAndSwap(!suspended, suspended) || suspended {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		s.goroutines.Go(func() { // sending may wait for the peer
			c.mu.Lock()
			c.room.Broadcast()
			if c.head == nil || c.dead {
				c.mu.Unlock()
				return
			}
			c.answered(c.head)
		})
	}
}

// SetCutOff breaks all connections, and each new one as soon as it is accepted, or ends that.
func (s *Server) SetCutOff(cut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut = cut; cut {
		for c := range s.conns {
			c.kill(errCutOff)
		}
	}
}
