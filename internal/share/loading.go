package share

import (
	"errors"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// loadAttempts is the maximum number of attempts to load a share partition. A load is retried while the leader has not
	// established its high watermark yet, or is looking up the group's start offset in tiered storage.
	loadAttempts = 8
	// loadBackoff is the initial retry backoff, which doubles with each retry.
	loadBackoff = 50 * time.Millisecond
)

// load requests the partition's state from the share coordinator. tries counts the earlier attempts.
func (p *GroupPartition) load(tries int) {
	req := kmsg.NewPtrReadShareGroupStateRequest()
	row := kmsg.NewReadShareGroupStateRequestTopicPartition()
	row.Partition, row.LeaderEpoch = p.key.Partition, p.epoch
	req.GroupID = p.group.id
	req.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: p.key.Topic,
		Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{row}}}
	p.svc.persister.Read(req, func(resp *kmsg.ReadShareGroupStateResponse) {
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			p.fail(kerr.UnknownServerError)
			return
		}
		row := &resp.Topics[0].Partitions[0]
		err := stateError(row.ErrorCode)
		if err == nil {
			err = p.onLoaded(row)
		}
		switch {
		case err == kerr.OffsetNotAvailable && tries+1 < loadAttempts:
			p.svc.host.AfterReal(loadBackoff<<tries, func() { p.load(tries + 1) })
		case err != nil:
			p.fail(err)
		}
	})
}

// onLoaded installs the state that the share coordinator returned. It returns kerr.OffsetNotAvailable if the load must
// be retried.
func (p *GroupPartition) onLoaded(row *kmsg.ReadShareGroupStateResponseTopicPartition) *kerr.Error {
	start := row.StartOffset
	if start < 0 {
		var err error
		start, err = p.firstOffset()
		if errors.Is(err, replica.ErrRemoteUnavailable) {
			return kerr.KafkaStorageError
		}
		if err != nil {
			return kerr.OffsetNotAvailable
		}
	}
	stored := make([]StateBatch, 0, len(row.StateBatches))
	for _, b := range row.StateBatches {
		stored = append(stored, StateBatch{b.FirstOffset, b.LastOffset, State(b.DeliveryState), b.DeliveryCount})
	}
	state, err := New(start, stored)
	if err != nil {
		return kerr.UnknownServerError
	}
	p.mu.Lock()
	var dead []DeadLetterRange
	if p.failed == nil {
		p.state, p.stateEpoch = state, row.StateEpoch
		p.mayDeadLetter = slices.ContainsFunc(stored, func(s StateBatch) bool { return s.State == Archiving })
		dead = p.takeDeadLetters()
	}
	p.mu.Unlock()
	p.writeDeadLetters(dead)
	p.serve(false)
	p.svc.evictIfUnused(p) // the group's last session may have ended during the load
	return nil
}

// firstOffset returns the start offset for a group that has never read the partition (rule SHARE-08 in kafka-rules.md).
func (p *GroupPartition) firstOffset() (int64, error) {
	if err := p.log.OffsetsKnown(); err != nil {
		return 0, err
	}
	logStart, highWatermark, _ := p.log.Offsets()
	reset := p.group.settings.Load().Reset
	switch {
	case reset.Earliest:
		return logStart, nil
	case reset.Since == 0:
		return highWatermark, nil
	}
	found, err := p.log.OffsetForTimestamp(p.svc.host.WallMillis()-reset.Since.Milliseconds(), replica.ReadUncommitted)
	if err != nil || found.Offset >= 0 {
		return found.Offset, err
	}
	return highWatermark, nil // all records are older than the by_duration limit
}
