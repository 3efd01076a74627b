package status

import (
	"sync"
	"time"
)

// sharedRead runs at most one read at a time, for any number of callers. A blocked read thus costs one goroutine.
type sharedRead[T any] struct {
	mu sync.Mutex
	// outstanding is nil unless a read is running.
	outstanding *readResult[T]
}

// readResult has its value once done is closed.
type readResult[T any] struct {
	done  chan struct{}
	value T
}

// get returns the result of the outstanding read, which it starts if there is none. It returns false after the timeout.
func (s *sharedRead[T]) get(timeout time.Duration, read func() T) (value T, inTime bool) {
	s.mu.Lock()
	result := s.outstanding
	if result == nil {
		result = &readResult[T]{done: make(chan struct{})}
		s.outstanding = result
		go func() {
			result.value = read()
			s.mu.Lock()
			s.outstanding = nil
			s.mu.Unlock()
			close(result.done)
		}()
	}
	s.mu.Unlock()

	select {
	case <-result.done:
		return result.value, true
	case <-time.After(timeout):
		return value, false
	}
}
