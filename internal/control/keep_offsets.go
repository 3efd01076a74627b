package control

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// A reader without a group has nothing to rejoin, so it keeps its position across a reset. If its partition starts at 0
// again, it skips the records below that position, or fails. With KeepOffsets, the position stays valid.

// openLogs opens the logs that a broker hasn't used since it started, because EndedState has only open logs.
func (c *Control) openLogs() {
	for _, b := range c.cfg.Brokers() {
		for t := range b.Node().Image().Topics() {
			if metadata.IsInternalTopic(t.Name) {
				continue
			}
			for i := range int32(len(t.Partitions)) {
				// An error means that another broker hosts the partition, or that its log is offline and has no end offset.
				if p, err := b.Node().Partition(t.Name, i); err == nil && !p.IsNew {
					_, _ = p.Log()
				}
			}
		}
	}
}

// keepOffsets makes each partition that is empty after a reset continue at its old end offset. It returns the topics in
// which all partitions have their old end offsets.
func (c *Control) keepOffsets(ctx context.Context, ended EndedState, awaited Comeback) (continued []string, err error) {
	b, err := c.latestBroker()
	if err != nil {
		return nil, err
	}
	rewound := c.awaitedTopics(ended, awaited)
	for t := range b.Node().Image().Topics() {
		isInternal := metadata.IsInternalTopic(t.Name) || t.Name == b.SchemasTopic()
		if isInternal || slices.Contains(rewound, t.Name) || ended.Image.Topic(t.Name) == nil {
			continue
		}
		all := true
		for i := range int32(len(t.Partitions)) {
			tp := storage.TopicPartition{Topic: t.Name, Partition: i}
			same, err := c.continueAt(ctx, tp, ended.EndOffsets[tp])
			if err != nil {
				return nil, problemFor("the reset is done, but the offsets of topic "+t.Name+" can't be kept", err)
			}
			all = all && same
		}
		if all {
			continued = append(continued, t.Name)
		}
	}
	return continued, nil
}

// awaitedTopics lists the topics of the groups that a reset waits for.
func (c *Control) awaitedTopics(ended EndedState, awaited Comeback) (topics []string) {
	for _, g := range ended.Groups {
		if awaited.Includes(g.ID) {
			topics = append(topics, g.topics(ended.Image)...)
		}
	}
	// A reset also waits for a named group whose members are out of it.
	for _, id := range awaited.Groups {
		topics = append(topics, c.LastSubscribedTopics(id, ended.Image)...)
	}
	return topics
}

// continueAt moves an empty partition forward to an offset. It reports whether the partition ends there.
func (c *Control) continueAt(ctx context.Context, tp storage.TopicPartition, offset int64) (endsThere bool, err error) {
	err = c.onLeader(ctx, tp.Topic, tp.Partition, func(p *replica.Partition) error {
		start, end, _ := p.Offsets()
		if start != end || end >= offset {
			endsThere = end == offset
			return nil
		}
		endsThere = true
		return p.SkipTo(offset)
	})
	return endsThere, err
}
