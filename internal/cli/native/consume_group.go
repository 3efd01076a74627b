package native

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// membership returns the options that make the consumer a member of the group.
func (r *reading) membership() []kgo.Opt {
	lose := func(partitions map[string][]int32) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, p := range partitions[r.topic] {
			delete(r.mine, p)
		}
	}
	told := sync.OnceFunc(func() {
		r.remark("%s goes on where it is: --from counts only where it has no offset. kbroker group move moves it.", r.group)
	})
	return []kgo.Opt{kgo.ConsumeTopics(r.topic), kgo.ConsumerGroup(r.group), kgo.AutoCommitMarks(),
		kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()), // most clients have one of them
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
			_ = client.CommitMarkedOffsets(ctx) // else the next owner prints some records again
			lose(partitions)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { lose(partitions) }),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, given map[string]map[int32]kgo.Offset) (
			map[string]map[int32]kgo.Offset, error) {
			if r.take(given[r.topic]) && r.fromGiven {
				told()
			}
			return given, nil
		})}
}

// take notes the partitions that the group has given to this member, and has those without a committed offset begin at
// --from. It says whether one had an offset.
func (r *reading) take(given map[int32]kgo.Offset) (committed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = true
	for p, o := range given {
		if r.spans[p] == nil { // it was added after the command had begun
			r.spans[p] = &span{}
		}
		s := r.spans[p]
		if at := o.EpochOffset().Offset; at >= 0 {
			s.at, committed = max(at, s.start), true
		}
		r.mine[p], given[p] = true, kgo.NewOffset().At(s.at)
	}
	return committed
}

func (r *reading) isMine(partition int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mine[partition]
}

// restIsOthers says whether other members of a stable group have all partitions that aren't read to their end.
func (r *reading) restIsOthers(ctx context.Context) bool {
	me, generation := r.consumer.GroupMetadata()
	if r.group == "" || generation < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	g, err := r.describe(ctx, r.group)
	if err != nil || g.State != "Stable" {
		return false
	}
	_, open := r.left()
	others := 0
	for _, row := range g.Rows {
		_, wanted := open[row.Partition]
		switch {
		case row.Topic != r.topic || row.member == "":
		case row.member == me && !r.isMine(row.Partition):
			return false // its offset is on the way
		case row.member != me && wanted:
			others++
		}
	}
	if others == len(open) && others > 0 {
		r.remark("%d partitions weren't read here: other members of %s have them.", others, r.group)
	}
	return others == len(open)
}

// commit commits how far this member's partitions are read, also those that had no record: the group goes on there.
func (r *reading) commit() (err error) {
	offsets := map[int32]kgo.EpochOffset{}
	r.mu.Lock()
	for p := range r.mine {
		offsets[p] = kgo.EpochOffset{Epoch: -1, Offset: r.spans[p].at}
	}
	r.mu.Unlock()
	if r.group == "" || len(offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r.consumer.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{r.topic: offsets},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, failure error) {
			if err = failure; err != nil {
				return
			}
			for _, t := range response.Topics {
				for _, p := range t.Partitions {
					if refusal := kerr.ErrorForCode(p.ErrorCode); !errors.Is(err, refusal) && refusal != nil {
						err = errors.Join(err, refusal)
					}
				}
			}
		})
	if err != nil {
		return fmt.Errorf("%s hasn't committed what was read: %w", r.group, err)
	}
	return nil
}

// leave closes the consumer. It doesn't wait long for a group's coordinator that is gone.
func (r *reading) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_ = r.consumer.LeaveGroupContext(ctx) // the group notices by itself, too
	r.consumer.Close()
}
