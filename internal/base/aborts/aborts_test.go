package aborts

import (
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTracker_finds_the_aborted_batches_of_interleaved_producers_from_any_offset(t *testing.T) {
	type entry struct {
		producer            int64
		isMarker, isAborted bool
	}
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		from := rng.Int64N(20)
		var log []entry
		var p kmsg.FetchResponseTopicPartition
		open := map[int64][]int64{} // the offsets of each producer's transaction
		for offset := range int64(60) {
			e := entry{producer: rng.Int64N(3), isMarker: rng.IntN(3) == 0}
			log = append(log, e)
			if !e.isMarker {
				open[e.producer] = append(open[e.producer], offset)
				continue
			}
			if ended := open[e.producer]; len(ended) > 0 && rng.IntN(2) == 0 && offset >= from {
				p.AbortedTransactions = append(p.AbortedTransactions, transaction{ProducerID: e.producer, FirstOffset: ended[0]})
				for _, at := range ended {
					log[at].isAborted = true
				}
			}
			delete(open, e.producer)
		}

		tracker := In(&p)
		for offset := from; offset < int64(len(log)); offset++ {
			if e := log[offset]; e.isMarker {
				tracker.PassMarker(e.producer, offset)
			} else if got := tracker.IsAborted(e.producer, offset); got != e.isAborted {
				t.Fatalf("seed %d: offset %d is aborted: got %t, want %t", seed, offset, got, e.isAborted)
			}
		}
	}
}
