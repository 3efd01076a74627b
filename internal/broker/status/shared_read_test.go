package status

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSharedRead_callers_share_a_blocked_read(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sharedRead[int]
		unblocked, reads := make(chan struct{}), 0
		read := func() int { <-unblocked; reads++; return reads }

		var callers sync.WaitGroup
		started := time.Now()
		for range 3 {
			callers.Go(func() {
				_, inTime := s.get(time.Second, read)
				expect.Equal(t, "whether a blocked read is in time", inTime, false)
			})
		}
		callers.Wait()
		expect.Equal(t, "the wait", time.Since(started), time.Second)

		time.AfterFunc(time.Millisecond, func() { close(unblocked) })
		for _, want := range []int{1, 2} {
			got, _ := s.get(time.Second, read)
			expect.Equal(t, "the number of the read", got, want)
		}
	})
}
