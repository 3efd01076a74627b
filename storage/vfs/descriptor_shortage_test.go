package vfs

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestShortage_an_operation_is_repeated_after_files_were_released(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		result, start := error(syscall.EMFILE), time.Now()
		s := &shortage{release: func() { result = nil }}
		if err := s.retry(func() error { return result }); err != nil || time.Since(start) > 0 {
			t.Errorf("got %v after %v, want success without a wait", err, time.Since(start))
		}
	})
}

func TestShortage_operations_share_one_wait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shortage{release: func() {}}
		for round := range 2 {
			start := time.Now()
			for range 100 {
				if err := s.retry(func() error { return syscall.ENFILE }); !errors.Is(err, syscall.ENFILE) {
					t.Fatalf("got %v, want ENFILE", err)
				}
			}
			if took := time.Since(start); took != maxShortageWait {
				t.Errorf("shortage %d: 100 operations waited for %v, want %v", round, took, maxShortageWait)
			}
			_ = s.retry(func() error { return nil }) // ends the shortage
		}
	})
}
