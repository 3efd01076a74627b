package backup

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestCost measures four producers that each send one record of 1 KiB after the other, alone and beside full backups
// of 512 MiB that follow each other. The kinds of run take turns. It needs KBROKER_BACKUP_COST=1.
func TestCost(t *testing.T) {
	if os.Getenv("KBROKER_BACKUP_COST") == "" {
		t.Skip("set KBROKER_BACKUP_COST=1")
	}
	const turns, turnTime, producers = 5, 2 * time.Second, 4
	b, c := shop(t)
	produce(t, c, 1024, 512<<10)
	testkit.Must(kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, nil, "load"))
	kinds := [][]string{nil, {"--full"}, {"--full", "--rate", "50MiB"}}
	times, value := make([][]time.Duration, len(kinds)), make([]byte, 1024)
	rand.Read(value)
	var mu sync.Mutex
	for turn := range turns * len(kinds) {
		kind, store := turn%len(kinds), t.TempDir()
		ctx, cancel := context.WithTimeout(t.Context(), turnTime)
		var running sync.WaitGroup
		running.Go(func() {
			for kinds[kind] != nil && ctx.Err() == nil {
				args := append([]string{"backup", store, "--http", b.HTTP}, kinds[kind]...)
				if out, err := exec.CommandContext(ctx, proc.Binary(t), args...).CombinedOutput(); err != nil && ctx.Err() == nil {
					t.Errorf("kbroker backup: %v\n%s", err, out)
					return
				}
			}
		})
		for range producers {
			c := client(t, b.Addr)
			running.Go(func() {
				var own []time.Duration
				for began := time.Now(); ctx.Err() == nil; began = time.Now() {
					if c.ProduceSync(ctx, &kgo.Record{Topic: "load", Value: value}).FirstErr() == nil {
						own = append(own, time.Since(began))
					}
				}
				mu.Lock()
				defer mu.Unlock()
				times[kind] = append(times[kind], own...)
			})
		}
		running.Wait()
		cancel()
		testkit.Must(0, os.RemoveAll(store))
	}
	for kind, own := range times {
		slices.Sort(own)
		ratio := func(percent int) float64 {
			return float64(own[len(own)*percent/100]) / float64(times[0][len(times[0])*percent/100])
		}
		t.Logf("backup %v: %d records, %.2f of those without; median time %.2f times, p99 %.2f times", kinds[kind],
			len(own), float64(len(own))/float64(len(times[0])), ratio(50), ratio(99))
	}
}
