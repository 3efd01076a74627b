package clock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// diary records events with the clock time elapsed since its creation.
type diary struct {
	c     *Clock
	began time.Duration
	mu    sync.Mutex
	lines []string
}

func (d *diary) note(what string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprint(d.c.Elapsed()-d.began, " ", what))
}

func (d *diary) want(t *testing.T, lines ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.lines, lines) {
		t.Errorf("happened:\n\t%s\nwant:\n\t%s", strings.Join(d.lines, "\n\t"), strings.Join(lines, "\n\t"))
	}
	d.lines = nil
}

func advance(t *testing.T, c *Clock, d time.Duration) Due {
	t.Helper()
	due, err := c.Advance(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	return due
}

func TestAdvance_fires_every_timer_at_its_deadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		wall := c.Now()
		c.AfterFunc(3*time.Minute, func() {
			d.note("first")
			c.AfterFunc(2*time.Minute, func() { d.note("started by the first") })
		})
		c.AfterFunc(4*time.Minute, func() { d.note("second") })
		c.AfterFunc(4*time.Minute, func() { d.note("at the same time") })
		stopped := c.AfterFunc(4*time.Minute, func() { d.note("stopped") })
		later := c.AfterFunc(time.Minute, func() { d.note("moved") })
		if !stopped.Stop() || !later.Reset(2*time.Hour) {
			t.Error("the timers weren't set")
		}
		advance(t, c, time.Hour)
		d.want(t, "3m0s first", "4m0s second", "4m0s at the same time", "5m0s started by the first")
		if c.Elapsed() != time.Hour || c.Now().Sub(wall) != time.Hour {
			t.Errorf("it is %v, %v after the start", c.Now(), c.Elapsed())
		}
		time.Sleep(time.Hour) // the remaining time elapses in real time
		synctest.Wait()
		d.want(t, "2h0m0s moved")
	})
}

func TestAdvance_waits_for_the_work_that_it_triggered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		c.AfterFunc(time.Minute, func() {
			h := c.Hold()
			go func() { // each step takes its hold before the last one releases its own
				time.Sleep(time.Second)
				next := c.Hold()
				h.Release()
				time.Sleep(time.Second)
				d.note("done")
				c.RecordDue(Due{TransactionsAborted: 1})
				next.Release()
			}()
		})
		c.AfterFunc(2*time.Minute, func() { d.note("next") })
		if due := advance(t, c, time.Hour); due != (Due{TransactionsAborted: 1}) {
			t.Errorf("due: %v", due)
		}
		d.want(t, "1m0s done", "2m0s next")
	})
}

// Clients may always have work in progress, so the clock may never be idle.
func TestAdvance_completes_while_other_work_continues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		stop := make(chan struct{})
		var clients sync.WaitGroup
		for i := range 3 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * time.Second)
				for h := c.Hold(); ; {
					time.Sleep(3 * time.Second)
					next := c.Hold()
					h.Release()
					h = next
					select {
					case <-stop:
						h.Release()
						return
					default:
					}
				}
			})
		}
		time.Sleep(10 * time.Second)
		advance(t, c, time.Hour)
		close(stop)
		clients.Wait()
	})
}

func TestAdvance_is_canceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		var h Hold
		c.AfterFunc(time.Minute, func() { h = c.Hold() })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := c.Elapsed()
		if _, err := c.Advance(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) ||
			!strings.Contains(err.Error(), "by only 1m0s of the requested 1h0m0s") {
			t.Errorf("error: %v", err)
		}
		if c.Elapsed()-began != time.Minute {
			t.Errorf("moved by %v", c.Elapsed()-began)
		}
		h.Release()
		advance(t, c, time.Hour)
		if _, err := c.Advance(t.Context(), -1); !errors.Is(err, ErrMove) {
			t.Errorf("backward: %v", err)
		}
		if _, err := c.Advance(t.Context(), maxAhead); !errors.Is(err, ErrMove) {
			t.Errorf("too far: %v", err)
		}
		for range 2 {
			c.Reset()
			advance(t, c, maxAhead)
		}
		c.Reset()
		if _, err := c.Advance(t.Context(), maxAhead); !errors.Is(err, ErrMove) {
			t.Errorf("too far over all resets: %v", err)
		}
	})
}

func TestFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		c.AfterFunc(time.Minute, func() { d.note("fired") })
		c.Freeze()
		at := c.Now()
		time.Sleep(time.Hour)
		d.want(t)
		if s := c.State(); !s.Now.Equal(at) || !s.Frozen || s.Ahead != -time.Hour {
			t.Errorf("frozen: %+v, want %v", s, at)
		}
		advance(t, c, 59*time.Second)
		time.Sleep(time.Hour)
		d.want(t)
		c.Resume()
		time.Sleep(time.Second)
		synctest.Wait()
		d.want(t, "1m0s fired")
		if got := c.Now().Sub(at); got != time.Minute {
			t.Errorf("%v have passed", got)
		}
		c.Freeze()
		time.Sleep(time.Hour)
		before := c.Elapsed()
		c.Reset()
		if s := c.State(); !s.Now.Equal(time.Now()) || s.Frozen || s.Ahead != 0 || c.Elapsed() != before {
			t.Errorf("reset: %+v at %v, elapsed %v, was %v", s, time.Now(), c.Elapsed(), before)
		}
	})
}

func TestRounds_without_work_are_skipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		start := c.NowMillis()
		// A timer fires after 3 days and schedules another one for 1 day later.
		due := start + (72 * time.Hour).Milliseconds()
		asked := 0
		r := c.Rounds(30*time.Second, 15*time.Second, func(wallMillis int64) bool { asked++; return wallMillis >= due })
		stop := make(chan struct{})
		go func() {
			for {
				select {
				case <-r.C:
				case <-stop:
					return
				}
				worked := c.NowMillis() >= due
				if worked {
					due = c.NowMillis() + (24 * time.Hour).Milliseconds()
					d.note("worked")
				}
				r.EndRound(worked)
			}
		}()
		advance(t, c, 5*24*time.Hour)
		close(stop)
		r.Stop()
		d.want(t, "72h0m0s worked", "96h0m0s worked", "120h0m0s worked")
		if asked > 100 {
			t.Errorf("asked %d times", asked)
		}
	})
}

func TestAdvance_finishes_with_a_round_for_due_work(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		due := c.NowMillis() + time.Hour.Milliseconds()
		r := c.Rounds(7*time.Minute, 7*time.Minute, func(wallMillis int64) bool { return wallMillis >= due })
		stop := make(chan struct{})
		defer close(stop)
		defer r.Stop()
		go func() {
			for {
				select {
				case <-r.C:
					d.note("round")
					r.EndRound(false) // an expired timer stays expired
				case <-stop:
					return
				}
			}
		}()
		advance(t, c, time.Hour-time.Second)
		d.want(t)
		advance(t, c, time.Second)
		d.want(t, "1h0m0s round")
		advance(t, c, time.Minute)
		d.want(t, "1h1m0s round")
	})
}

func TestRounds_follow_the_system_clock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		d := &diary{c: c}
		r := c.Rounds(time.Second, time.Minute, func(int64) bool { return false })
		for range 3 {
			<-r.C
			d.note("round")
			time.Sleep(time.Second)
			r.EndRound(false)
		}
		r.Stop()
		r.EndRound(true)
		time.Sleep(time.Hour)
		select {
		case <-r.C:
			t.Error("a round after the end")
		default:
		}
		d.want(t, "1s round", "1m2s round", "2m3s round")
	})
}

func TestDue_String(t *testing.T) {
	for want, d := range map[string]Due{
		"nothing was due": {},
		"2 members timed out, 1 rebalance, 3 segments deleted": {MembersExpired: 2, Rebalances: 1, SegmentsDeleted: 3},
	} {
		if got := d.String(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func BenchmarkNow(b *testing.B) {
	moved := New()
	if _, err := moved.Advance(b.Context(), time.Hour); err != nil {
		b.Fatal(err)
	}
	for name, now := range map[string]func() int64{
		"machine": func() int64 { return time.Now().UnixMilli() }, "clock": New().NowMillis, "moved": moved.NowMillis,
	} {
		b.Run(name, func(b *testing.B) {
			for range b.N {
				now()
			}
		})
	}
}
