package handlers

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharedRecords is what the members of a group did with each record of partition 0.
type sharedRecords struct {
	mu       sync.Mutex
	holder   map[int64]string
	finished map[int64]bool
	problems []string
}

func (s *sharedRecords) problem(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// Several members fetch, acknowledge at random and lose their connections, while records are appended. Each record is
// held by one member at a time and completed once.
func TestShareFetch_SHARE_02_04_13_members_share_a_partition(t *testing.T) {
	for seed := range uint64(5) {
		sharing(t, func(t *testing.T, b *shareBroker) {
			b.settings.DeliveryLimit = 1000
			const records = 400
			all := &sharedRecords{holder: map[int64]string{}, finished: map[int64]bool{}}
			var members sync.WaitGroup
			for i := range 6 {
				members.Go(func() { b.reads(all, fmt.Sprint("m", i), rand.New(rand.NewPCG(seed, uint64(i))), records) })
			}
			for range records / 4 {
				b.fill("t", 0, 1, 1, 1, 1)
				time.Sleep(10 * time.Millisecond)
			}
			members.Wait()

			expect.Equal(t, fmt.Sprintf("seed %d: finished records", seed), len(all.finished), records)
			for _, p := range all.problems {
				t.Errorf("seed %d: %s", seed, p)
			}
		})
	}
}

// reads is a member that reads until all records are complete.
func (b *shareBroker) reads(all *sharedRecords, member string, rng *rand.Rand, records int) {
	begin := time.Now()
	c, epoch := b.dial(), int32(0)
	for time.Since(begin) < 5*time.Minute {
		all.mu.Lock()
		done := len(all.finished) == records
		all.mu.Unlock()
		if done {
			return
		}
		req := b.asks(member, epoch)
		if epoch == 0 {
			req = b.asks(member, 0, 0)
		}
		req.MaxRecords, req.ShareAcquireMode = int32(1+rng.IntN(20)), int8(rng.IntN(2))
		resp := do[*kmsg.ShareFetchResponse](c, 2, req)
		epoch++
		if len(resp.Topics) == 0 {
			continue
		}
		acquired := resp.Topics[0].Partitions[0].AcquiredRecords
		all.take(member, acquired)
		time.Sleep(time.Duration(rng.IntN(30)) * time.Millisecond)
		if len(acquired) > 0 && rng.IntN(10) == 0 { // it loses its connection, and its records are released to other members
			all.wrap(acquired)
			c.conn.Close()
			c, epoch = b.dial(), 0
			continue
		}
		for _, a := range acquired {
			ack := b.acknowledges(member, epoch, a.FirstOffset, a.LastOffset)
			batch := &ack.Topics[0].Partitions[0].AcknowledgementBatches[0]
			for o := a.FirstOffset; o <= a.LastOffset; o++ {
				batch.AcknowledgeTypes = append(batch.AcknowledgeTypes, share.Accept+int8(rng.IntN(3)))
			}
			all.acknowledge(a.FirstOffset, batch.AcknowledgeTypes)
			row := do[*kmsg.ShareAcknowledgeResponse](c, 2, ack)
			if code := max(row.ErrorCode, row.Topics[0].Partitions[0].ErrorCode); code != 0 {
				all.mu.Lock()
				all.problem("%s acknowledges %d to %d: got the error %v, want none", member, a.FirstOffset, a.LastOffset,
					kerr.ErrorForCode(code))
				all.mu.Unlock()
			}
			epoch++
		}
	}
}

func (s *sharedRecords) take(member string, acquired []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range acquired {
		for o := a.FirstOffset; o <= a.LastOffset; o++ {
			if s.holder[o] != "" || s.finished[o] {
				s.problem("%s acquired record %d, want only available records (holder %q, finished %t)", member, o, s.holder[o],
					s.finished[o])
			}
			s.holder[o] = member
		}
	}
}

func (s *sharedRecords) wrap(acquired []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range acquired {
		for o := a.FirstOffset; o <= a.LastOffset; o++ {
			delete(s.holder, o)
		}
	}
}

func (s *sharedRecords) acknowledge(first int64, types []int8) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, t := range types {
		delete(s.holder, first+int64(i))
		if t != share.Release {
			s.finished[first+int64(i)] = true
		}
	}
}
