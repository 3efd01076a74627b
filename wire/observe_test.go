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
	s.SetObserver(Observer{Request: func(r *Request) {
		events = append(events, fmt.Sprint("request ", r.CorrelationID))
		r.OnCompletion(func(*Completion) { events = append(events, fmt.Sprint("response ", r.CorrelationID)) })
	}})

	client := s.dial()
	produce := &kmsg.ProduceRequest{Version: 9}
	client.write(append(client.frame(produce), client.frame(produce)...))
	client.want(1)
	client.want(2)

	expect.Equal(t, "events", events, []string{"request 1", "request 2", "a group of 2", "response 1", "response 2"})
}

func TestObserver_sees_only_the_errors_that_are_sent(t *testing.T) {
	var errors []string
	s := start(t, Limits{}, func(r *Request) {
		resp := &kmsg.JoinGroupResponse{ErrorCode: int16(r.Body.(*kmsg.JoinGroupRequest).SessionTimeoutMillis)}
		r.Reply(resp)
		r.Reply(resp) // this one is dropped
	})
	s.SetObserver(Observer{
		Request: func(r *Request) {
			if r.CorrelationID == 3 {
				r.OnCompletion(func(a *Completion) { a.Injected = &Injection{Code: 27} })
				r.SetNote("noted")
			}
		},
		Error: func(r *Request, a *Completion, first int16) {
			errors = append(errors, fmt.Sprintf("%d, injected: %t, note: %v", first, a.Injected != nil, r.Note()))
		},
	})

	client := s.dial()
	for _, code := range []int32{0, 25, 27, 0} {
		client.want(client.send(0, &kmsg.JoinGroupRequest{SessionTimeoutMillis: code}))
	}
	expect.Equal(t, "errors", errors, []string{"25, injected: false, note: <nil>", "27, injected: true, note: noted"})
}
