package kbrokertest

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestHolders_let_short_tests_take_turns(t *testing.T) {
	var h holders
	var inside atomic.Int32
	var all sync.WaitGroup
	for i := range 5 {
		all.Go(func() {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				h.take(t)
				defer inside.Add(-1)
				if n := inside.Add(1); n != 1 {
					t.Errorf("%d tests hold the broker, want 1", n)
				}
				time.Sleep(10 * time.Millisecond)
			})
		})
	}
	all.Wait()
}
