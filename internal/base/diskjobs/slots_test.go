package diskjobs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSlots_start_the_oldest_waiting_job_when_another_ends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 3 * SlotsPerDisk
		var s Slots
		for range 2 { // the second round needs all slots back
			var started, returned atomic.Int64
			end := make(chan struct{})
			for i := range int64(jobs) {
				go func() {
					s.Do(func() {
						expect.Equal(t, "jobs that started earlier", started.Add(1)-1, i)
						<-end
					})
					returned.Add(1)
				}()
				synctest.Wait()
			}

			for ended := range int64(jobs) {
				expect.Equal(t, "started jobs", started.Load(), min(SlotsPerDisk+ended, jobs))
				expect.Equal(t, "calls that have returned", returned.Load(), ended)
				end <- struct{}{}
				synctest.Wait()
			}
		}
	})
}
