package wire

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// The client sends several requests in one write. A handler that batches them may respond in any order.
func TestNextPipelined_returns_the_following_requests_of_the_API_unless_they_are_intercepted(t *testing.T) {
	var taken []int // by each call of the handler
	handle := func(r *Request) {
		all := []*Request{r}
		if r.Key == 0 {
			for next := r.NextPipelined(); next != nil; next = next.NextPipelined() {
				all = append(all, next)
				if len(all) == 3 {
					break
				}
			}
		}
		taken = append(taken, len(all))
		for _, r := range slices.Backward(all) {
			respondEmpty(r)
		}
	}
	for _, c := range []struct {
		name string
		set  func(*Server)
		want []int
	}{
		{"takes what has arrived", func(*Server) {}, []int{3, 1, 1, 1, 1}},
		{"not past an interceptor", func(s *Server) {
			s.SetInterceptor(ClientSide, func(r *Request, handle func(*Request)) { handle(r) })
		}, []int{1, 1, 1, 1, 1, 1, 1}},
		{"past one that wants other APIs", func(s *Server) {
			s.Intercept(HandlerSide, func(r *Request, _ func(*Request)) { r.Close(nil) },
				func(key int16) bool { return key == 10 })
		}, []int{3, 1, 1, 1, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			taken = nil
			s := start(t, Limits{}, handle)
			c.set(s.Server)
			client := s.dial()
			var frames []byte
			for _, key := range []int16{0, 0, 0, 0, 3, 0, 3} {
				req := kmsg.RequestForKey(key)
				req.SetVersion(9)
				frames = append(frames, client.frame(req)...)
			}
			client.write(frames)
			for id := range int32(7) {
				client.want(id + 1)
			}
			expect.Equal(t, "requests that each call of the handler took", taken, c.want)
		})
	}
}
