package vfs

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestShortage_an_operation_is_repeated_after_files_were_released(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		result, start := error(syscall.EMFILE), time.Now()
		s := &shortage{release: func() { result = nil }}
		expect.ErrorIs(t, "operation after files were released", s.retry(func() error { return result }), nil)
		expect.Equal(t, "time waited", time.Since(start), 0)
	})
}

func TestShortage_operations_share_one_wait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shortage{release: func() {}}
		for round := range 2 {
			start := time.Now()
			for range 100 {
				expect.RequireErrorIs(t, fmt.Sprintf("operation during shortage %d", round),
					s.retry(func() error { return syscall.ENFILE }), syscall.ENFILE)
			}
			expect.Equal(t, fmt.Sprintf("time that 100 operations waited in shortage %d", round), time.Since(start),
				maxShortageWait)
			_ = s.retry(func() error { return nil }) // ends the shortage
		}
	})
}
