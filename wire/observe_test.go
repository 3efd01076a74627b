package wire

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestObserver_sees_each_pipelined_request_and_its_response_without_splitting_the_group(t *testing.T) {
	var events []string
	s := start(t, Limits{}, func(r *Request) {
		var group []*Request
		for ; r != nil; r = r.NextPipelined() {
			group = append(group, r)
		}
		events = append(events, fmt.Sprint("a group of ", len(group)))
		for _, r := range group {
			respondEmpty(r)
		}
	})
	s.SetObserver(func(r *Request) {
		events = append(events, fmt.Sprint("request ", r.CorrelationID))
		r.OnCompletion(func(*Completion) { events = append(events, fmt.Sprint("response ", r.CorrelationID)) })
	})

	client := s.dial()
	produce := &kmsg.ProduceRequest{Version: 9}
	client.write(append(client.frame(produce), client.frame(produce)...))
	client.want(1)
	client.want(2)

	expect.Equal(t, "events", events, []string{"request 1", "request 2", "a group of 2", "response 1", "response 2"})
}
