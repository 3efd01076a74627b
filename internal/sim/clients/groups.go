package clients

import (
	"fmt"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Committer commits increasing offsets of a partition without a generation, and reads them back. If commits is false,
// it only reads.
func Committer(t *Task, group string, tp storage.TopicPartition, commits bool) {
	w := t.w
	c := newClient(t, w.Timeout)
	for n := int64(1); !w.Healing; n++ {
		if commits {
			k := &history.Commit{Group: group, Partition: tp.String(), Offset: n, Generation: -1, Begin: w.Now,
				End: history.Never}
			w.History.Commits = append(w.History.Commits, k)
			for attempt := 0; attempt < 40; attempt++ {
				if code, err := c.commitOffset(commitRequest(group, tp, n, -1, "")); err == nil && code == 0 {
					k.Outcome, k.End = history.Done, w.Now
					break
				}
				c.sleep(w.Between(10*millisecond, 100*millisecond))
			}
		}
		readOffset(c, group, tp, w.Chance(0.5))
		c.sleep(w.Between(10*millisecond, 500*millisecond))
	}
}

func commitRequest(group string, tp storage.TopicPartition, offset int64, generation int32,
	member string) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation, r.MemberID = 8, group, generation, member
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = tp.Topic
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = tp.Partition, offset
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	return r
}

// commitOffset commits one partition's offset.
func (c *Client) commitOffset(req *kmsg.OffsetCommitRequest) (code int16, err error) {
	resp, err := call[*kmsg.OffsetCommitResponse](c, To{Group: req.Group, promptly: true}, req)
	if err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].ErrorCode, nil
}

// readOffset fetches a group's offset and records the result. ok is false if there was no result.
func readOffset(c *Client, group string, tp storage.TopicPartition, stable bool) (offset int64, ok bool) {
	w := c.w
	begin := w.Now
	resp, err := call[*kmsg.OffsetFetchResponse](c, To{Group: group}, offsetRequest(group, tp, stable))
	if err != nil {
		return -1, false
	}
	offset, code := offsetIn(resp)
	if code != 0 {
		return -1, false
	}
	w.Count.OffsetReads++
	w.History.OffsetReads = append(w.History.OffsetReads,
		history.OffsetRead{Group: group, Partition: tp.String(), Offset: offset, Stable: stable, Begin: begin, End: w.Now})
	return offset, true
}

func offsetRequest(group string, tp storage.TopicPartition, stable bool) *kmsg.OffsetFetchRequest {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = group, []kmsg.OffsetFetchRequestGroupTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}
	return &kmsg.OffsetFetchRequest{Version: 8, RequireStable: stable, Groups: []kmsg.OffsetFetchRequestGroup{g}}
}

// offsetIn extracts the offset and error code from the response to an offsetRequest.
func offsetIn(resp *kmsg.OffsetFetchResponse) (offset int64, code int16) {
	g := resp.Groups[0]
	if g.ErrorCode != 0 {
		return -1, g.ErrorCode
	}
	return g.Topics[0].Partitions[0].Offset, g.Topics[0].Partitions[0].ErrorCode
}

// Undone describes how far a group is behind an offset, or returns "" if the group has caught up.
func Undone(groups *groupcoord.Service, group string, tp storage.TopicPartition, goal int64) (left string) {
	groups.OffsetFetch(groupcoord.Caller{}, offsetRequest(group, tp, true), func(resp *kmsg.OffsetFetchResponse) {
		if offset, code := offsetIn(resp); code != 0 || max(offset, 0) < goal {
			left = fmt.Sprintf("%s have done %v up to %d of %d, code %d", group, tp, offset, goal, code)
		}
	})
	return left
}

// OffsetsPartition is the partition that holds all groups.
var OffsetsPartition = storage.TopicPartition{Topic: groupcoord.OffsetsTopic}

// Topic is a topic as its consumers know it.
type Topic struct {
	Name       string
	Partitions int32
}
