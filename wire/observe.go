package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// Observer watches a server's requests. It must not change them or respond to them. In return, pipelined requests are
// still handled together, which an interceptor prevents.
type Observer struct {
	// Request is called with each decoded request, on the connection's reader goroutine and before the interceptors. The
	// connection's previous requests may not have taken effect yet. It sees the request as the client sent it, and through
	// Request.OnCompletion the response as the client receives it. Like an Interceptor, it must not retain any part of
	// Request.Body.
	Request func(r *Request)
	// Error, if not nil, is called with each response that has an error, and with the first error code. It is called on
	// the responding goroutine, after the interceptors and before the client can receive the response. It must not block
	// or use Request.Body.
	Error func(r *Request, a *Completion, first int16)
}

// SetObserver replaces the server's observer. The change applies to requests that arrive afterwards.
func (s *Server) SetObserver(o Observer) { s.observer.Store(&o) }

// notifyObserver passes a queued request to the observer, if there is one.
func (s *Server) notifyObserver(r *Request) {
	if o := s.observer.Load(); o != nil {
		o.Request(r)
	}
}

// observeError passes a response with an error to the observer, unless the response won't be sent.
func (r *Request) observeError(resp kmsg.Response, b Body, injected *Injection, first int16) {
	c := r.Conn
	o := c.srv.observer.Load()
	if o == nil || o.Error == nil {
		return
	}

	c.mu.Lock()
	dropped := r.state.completed || c.dead
	c.mu.Unlock()
	if !dropped {
		c.callRecovering(func() { o.Error(r, &Completion{r: r, resp: resp, body: b, Injected: injected}, first) })
	}
}

// SetNote lets Observer.Request leave a value for Observer.Error. It must be called after OnCompletion.
func (r *Request) SetNote(note any) { r.state.interception.note = note }

// Note returns the value of SetNote, or nil.
func (r *Request) Note() any {
	if r.state.interception == nil {
		return nil
	}
	return r.state.interception.note
}

// Injection describes an error that an interceptor has put into a response.
type Injection struct {
	Code int16
	// Topic and Group, if not empty, are the only ones that got the error from the interceptor.
	Topic, Group string
}
