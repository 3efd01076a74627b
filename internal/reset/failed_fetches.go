package reset

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/wire"
)

// failedFetchDelay is how long a Fetch response with a partition error is delayed.
const failedFetchDelay = 5 * time.Millisecond

// DelayFailedFetches returns a handler that delays the response to a Fetch request if one of its partitions has an
// error, such as FENCED_LEADER_EPOCH. franz-go repeats such a request without a backoff until it has new metadata,
// which it requests at most every 10 ms. In a testing/synctest bubble, time advances only while all goroutines are
// blocked, so that busy loop would never end. A ClientHandler applies the same delay.
func DelayFailedFetches(handle func(*wire.Request)) func(*wire.Request) {
	return func(r *wire.Request) {
		if _, ok := r.Body.(*kmsg.FetchRequest); ok {
			r.OnCompletion(delayFailedFetch)
		}
		handle(r)
	}
}

// delayFailedFetch delays a Fetch response that has a partition error. It checks the response rather than the request,
// because an incremental fetch request lists only the partitions that have changed.
func delayFailedFetch(a *wire.Completion) {
	outline, _ := a.Outline(0)
	if len(matching(outline, hasError)) > 0 {
		a.Delay(failedFetchDelay)
	}
}

func hasError(_ *kmsg.FetchResponseTopic, p *kmsg.FetchResponseTopicPartition) bool {
	return p.ErrorCode != 0
}
