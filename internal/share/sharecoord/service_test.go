package sharecoord

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/twmb/franz-go/pkg/kerr"
)

// newService creates a coordinator whose state topic has one partition, which it leads.
func newService(t *testing.T, change func(*Config)) (*Service, *coordtest.Log) {
	cfg := DefaultConfig()
	change(&cfg)
	s := New(cfg, slog.New(slog.DiscardHandler), Deps{
		Partitions: func() int32 { return 1 },
		Topics:     func([16]byte) (int32, bool) { return 1, true },
		Prune:      func(int32, int64) {},
	})
	t.Cleanup(s.Close)
	log := &coordtest.Log{}
	s.Runtime().LoadEmpty(0, 0, log)
	return s, log
}

func initialization(group string, done func(Result)) []*Operation {
	return []*Operation{{Kind: Initialize, Key: Key{Group: group}, Done: done}}
}

// A longer name does not fit in a record key, so the group's state could not be stored.
func TestService_rejects_group_IDs_too_long_for_a_record_key(t *testing.T) {
	s, log := newService(t, func(*Config) {})
	for length, want := range map[int]int16{1 << 15: kerr.InvalidRequest.Code, 1<<15 - 1: 0} {
		code := int16(-1)
		s.Do(initialization(strings.Repeat("g", length), func(a Result) { code = a.Code }))
		if code != want {
			t.Errorf("%d bytes: code %d", length, code)
		}
	}
	if log.Batches() != 1 {
		t.Errorf("%d batches were written", log.Batches())
	}
}

// Operations that arrive during a write share the next batch.
func TestService_batches_operations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newService(t, func(*Config) {})
		var done atomic.Int32
		count := func(a Result) {
			if a.Code == 0 {
				done.Add(1)
			}
		}
		s.Do(initialization("first", func(a Result) {
			count(a)
			for _, group := range []string{"a", "b", "c", "d"} {
				s.Do(initialization(group, count))
			}
		}))
		synctest.Wait()
		if done.Load() != 5 || log.Batches() != 2 {
			t.Errorf("%d operations done, with %d batches", done.Load(), log.Batches())
		}
	})
}

func TestService_enforces_its_limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newService(t, func(c *Config) { c.Limits.Queued = 2 })
		var codes []int16
		s.Do(initialization("first", func(Result) {
			for _, group := range []string{"a", "b", "c"} {
				s.Do(initialization(group, func(a Result) { codes = append(codes, a.Code) }))
			}
		}))
		synctest.Wait()
		if len(codes) != 3 || codes[0] != kerr.CoordinatorNotAvailable.Code || codes[1] != 0 || codes[2] != 0 {
			t.Errorf("error codes: got %v, want COORDINATOR_NOT_AVAILABLE, NONE and NONE", codes)
		}
	})
}

func TestService_responds_after_Close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newService(t, func(*Config) {})
		log.Hold()
		var codes []int16
		note := func(a Result) { codes = append(codes, a.Code) }
		s.Do(initialization("waits for its commit", note))
		s.Close()
		s.Do(initialization("comes too late", note))
		if len(codes) != 2 || codes[0] != kerr.NotCoordinator.Code || codes[1] != kerr.NotCoordinator.Code {
			t.Errorf("error codes: got %v, want NOT_COORDINATOR twice", codes)
		}
	})
}
