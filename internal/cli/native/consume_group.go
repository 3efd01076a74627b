package native

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
)

// membership returns the options that make the consumer a member of the group.
func (r *consumeRun) membership() []kgo.Opt {
	unassign := func(partitions map[string][]int32) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for topic, numbers := range partitions {
			for _, p := range numbers {
				delete(r.assigned, topicPartition{topic, p})
			}
		}
	}
	remarkOnce := sync.OnceFunc(func() {
		r.notice("Group %s resumes from its committed offsets; --from applies only to partitions without a committed "+
			"offset. To change the offsets, use kbroker group reset-offsets.", r.group)
	})
	return []kgo.Opt{kgo.ConsumeTopics(r.topics...), kgo.ConsumerGroup(r.group), kgo.AutoCommitMarks(),
		// Most other clients support one of these assignors, so the command can share a group with them.
		kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
			// Commit before giving up the partitions. Otherwise their next owner would print some records again.
			_ = client.CommitMarkedOffsets(ctx)
			unassign(partitions)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { unassign(partitions) }),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, given map[string]map[int32]kgo.Offset) (
			map[string]map[int32]kgo.Offset, error) {
			if r.onAssigned(given) && r.fromGiven {
				remarkOnce()
			}
			return given, nil
		})}
}

// onAssigned records the partitions assigned to this member, and starts those without a committed offset at --from.
// It reports whether any partition had a committed offset.
func (r *consumeRun) onAssigned(given map[string]map[int32]kgo.Offset) (committed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = true
	for topic, partitions := range given {
		for number, o := range partitions {
			p := topicPartition{topic, number}
			if r.spans[p] == nil { // the partition was added after the command started
				r.spans[p] = &span{}
			}
			s := r.spans[p]
			if at := o.EpochOffset().Offset; at >= 0 {
				s.at, committed = max(at, s.start), true
			}
			r.assigned[p], partitions[number] = true, kgo.NewOffset().At(s.at)
		}
	}
	return committed
}

func (r *consumeRun) isAssigned(partition topicPartition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.assigned[partition]
}

// restAssignedToOthers reports whether the group is stable and all unfinished partitions are assigned to other members.
func (r *consumeRun) restAssignedToOthers(ctx context.Context) bool {
	me, generation := r.consumer.GroupMetadata()
	if r.group == "" || generation < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	g, err := r.describe(ctx, r.group)
	if err != nil || g.State != "Stable" {
		return false
	}
	_, open := r.remaining()
	others := 0
	for _, row := range g.Rows {
		p := topicPartition{row.Topic, row.Partition}
		_, wanted := open[p]
		switch {
		case !slices.Contains(r.topics, row.Topic) || row.member == "":
		case row.member == me && !r.isAssigned(p):
			// The partition is assigned to this member, which is still fetching its committed offset.
			return false
		case row.member != me && wanted:
			others++
		}
	}
	if others == len(open) && others > 0 {
		r.notice("Skipped %s assigned to other members of group %s.", text.Counted(others, "partition"), r.group)
	}
	return others == len(open)
}

// commit commits the positions of this member's partitions, including those that delivered no record.
func (r *consumeRun) commit() (err error) {
	offsets := map[topicPartition]kgo.EpochOffset{}
	r.mu.Lock()
	for p := range r.assigned {
		offsets[p] = kgo.EpochOffset{Epoch: -1, Offset: r.spans[p].at}
	}
	r.mu.Unlock()
	if r.group == "" || len(offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	r.consumer.CommitOffsetsSync(ctx, byTopic(offsets),
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, failure error) {
			if failure != nil {
				err = failure
				return
			}
			for _, t := range response.Topics {
				for _, p := range t.Partitions {
					if kafkaErr := kerr.ErrorForCode(p.ErrorCode); !errors.Is(err, kafkaErr) && kafkaErr != nil {
						err = errors.Join(err, kafkaErr)
					}
				}
			}
		})
	if err != nil {
		return fmt.Errorf("cannot commit the offsets of group %s: %w", r.group, err)
	}
	return nil
}

// leave leaves the group and closes the consumer. It uses a short timeout in case the group coordinator is unavailable.
func (r *consumeRun) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	// The error is ignored: if leaving fails, the member is removed when its session times out.
	_ = r.consumer.LeaveGroupContext(ctx)
	r.consumer.Close()
}
