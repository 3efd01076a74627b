package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestReplication_the_seeds_draw_every_one(t *testing.T) {
	want, got := map[Replication]bool{}, map[Replication]bool{}
	for replicas := 1; replicas <= 5; replicas++ {
		for minISR := 1; minISR <= replicas; minISR++ {
			want[Replication{Replicas: replicas, MinISR: minISR}] = true
		}
	}
	for seed := range uint64(200) {
		got[Config{Seed: seed}.replication()] = true
	}
	expect.Equal(t, "replications of 200 seeds", got, want)
}
