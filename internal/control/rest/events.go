package rest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// eventWriteTimeout is how long a client may take to receive an event.
	eventWriteTimeout = time.Minute
	// keepAliveInterval is how often a comment line is sent on an event stream, so that neither end closes the stream as
	// idle.
	keepAliveInterval = 15 * time.Second
)

// Send sends an event. An event without a name only signals that the stream has started.
type Send func(name string, data any) error

// WithEvents returns a Route that responds with server-sent events if the client accepts text/event-stream, and
// otherwise behaves like the given route. The follow function must send events until its context is done, and must not
// treat the cancellation as an error.
func WithEvents[In any](route Route, follow func(ctx context.Context, in In, send Send) error) Route {
	once := route.serve
	route.Events = true
	route.serve = func(w http.ResponseWriter, r *http.Request) error {
		if !strings.Contains(r.Header.Get("Accept"), "text/event-stream") {
			return once(w, r)
		}
		in, err := argument[In](w, r)
		if err != nil {
			return err
		}
		s := &stream{w: w, c: http.NewResponseController(w), events: make(chan []byte)}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		followed := make(chan error, 1)
		go func() {
			followed <- follow(ctx, in, func(name string, data any) error {
				event, err := encodeEvent(name, data)
				if err != nil {
					return err
				}
				select {
				case s.events <- event:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			})
		}()
		err = s.write(followed, cancel)
		if s.started {
			return nil // closing the stream is the only way to signal an error
		}
		return err
	}
	return route
}

func encodeEvent(name string, data any) ([]byte, error) {
	if name == "" {
		return []byte(":\n\n"), nil
	}
	document, err := encode(data)
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", name, text.PrintableJSON(document)), err
}

// stream writes events to a client.
type stream struct {
	w       http.ResponseWriter
	c       *http.ResponseController
	events  chan []byte
	started bool
}

// write sends events to the client until the goroutine that produces them has finished and sent its result on followed.
// If a write fails, it stops that goroutine by calling stop.
func (s *stream) write(followed <-chan error, stop context.CancelCauseFunc) error {
	quiet := time.NewTicker(keepAliveInterval)
	defer quiet.Stop()
	for {
		var event []byte
		select {
		case event = <-s.events:
		case <-quiet.C:
			event = []byte(":\n\n")
		case err := <-followed:
			return err
		}
		if err := s.send(event); err != nil {
			stop(err)
			return <-followed
		}
	}
}

func (s *stream) send(event []byte) error {
	if !s.started {
		s.started = true
		s.w.Header().Set("Content-Type", "text/event-stream")
		s.w.Header().Set("Cache-Control", "no-store")
	}
	_ = s.c.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	if _, err := s.w.Write(event); err != nil {
		return err
	}
	return s.c.Flush()
}
