package wire

// Observer is called with each decoded request, on the connection's reader goroutine and before the interceptors. It
// sees the request as the client sent it, and through Request.OnCompletion the response as the client receives it. Like
// an Interceptor, it must not retain any part of Request.Body.
//
// An observer must not change the request or respond to it. In return, pipelined requests are still handled together,
// which an interceptor prevents. So when an observer is called, the connection's previous requests may not have taken
// effect yet.
type Observer func(r *Request)

// SetObserver replaces the server's observer. The change applies to requests that arrive afterwards.
func (s *Server) SetObserver(o Observer) { s.observer.Store(&o) }

// notifyObserver passes a queued request to the observer, if there is one.
func (s *Server) notifyObserver(r *Request) {
	if observe := s.observer.Load(); observe != nil {
		(*observe)(r)
	}
}
