package yield

import (
	"testing"
	"testing/synctest"
	"time"
)

const pieceTime = 100 * time.Microsecond

// transfer copies pieces for the duration of work, and returns the time that it has spent in yields of the given cost.
func transfer(y *Yielder, work, cost time.Duration) (given time.Duration) {
	for range work / pieceTime {
		time.Sleep(pieceTime)
		y.limit(func() {
			time.Sleep(cost)
			given += cost
		})
	}
	return given
}

func TestYielder_always_gives_way_to_short_requests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var y Yielder
		transfer(&y, pieceTime, 4*slowYield) // an occasional slow yield changes nothing
		if given := transfer(&y, time.Second, pieceTime); given != time.Second {
			t.Errorf("yielded for %v", given)
		}
	})
}

func TestYielder_loses_little_time_on_a_saturated_machine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work = 5 * time.Second
		if given := transfer(new(Yielder), work, 4*slowYield); given < work/slowShare || given > 2*work/slowShare {
			t.Errorf("yielded for %v during %v of work", given, work)
		}
	})
}

func TestYielder_resumes_after_the_process_was_paused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var y Yielder
		transfer(&y, pieceTime, time.Hour)
		if transfer(&y, slowWindow, pieceTime) == 0 {
			t.Error("no more yields")
		}
	})
}
