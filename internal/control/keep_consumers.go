package control

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/storage"
)

// A member of a classic group detects a reset only at its next heartbeat, by default after up to 3 seconds, and the
// broker can't make it send a heartbeat sooner. If a reset is requested with KeepConsumers, the member doesn't need to
// detect the reset at all. Its group keeps its generation, and its partitions are emptied but keep their end offsets,
// so new records continue the old numbering. Everything that the client has cached (assignment, positions, committed
// offsets) therefore stays valid.

// EndedState describes the cluster as it was just before a reset.
type EndedState struct {
	Image      *metadata.Image
	EndOffsets map[storage.TopicPartition]int64
	Groups     []EndedGroup
}

// EndedGroup is a group that had members at the time of a reset.
type EndedGroup struct {
	Group
	Offsets []groupcoord.CommittedOffset
	// Membership is nil unless the group was a stable classic consumer group.
	Membership *groupcoord.Membership
	// LongLived is set if all members are connected, and were already connected at the previous reset or snapshot. Any
	// other member may be a consumer that a test failed to close, and keeping it would block the rebalances of the next
	// test. During a rebalance, one such member is enough.
	LongLived bool
}

// topics lists the topics that the group consumes. For a Kafka Streams application, it includes the changelog topics.
func (g *EndedGroup) topics(img *metadata.Image) []string {
	var names []string
	for _, m := range g.Members {
		names = slices.AppendSeq(names, maps.Keys(m.Partitions))
	}
	for _, name := range img.TopicNames() {
		if strings.HasPrefix(name, g.ID+"-") && strings.HasSuffix(name, "-changelog") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return img.Topic(name) == nil })
}

// keepConsumers re-creates the groups that have LongLived set, and their topics, after a reset. It returns the IDs of
// the groups whose members need not rejoin. The groups that the reset waits for (awaited) always rejoin, and expect
// offsets to start at 0. Any group that shares a topic with one of them must therefore rejoin too.
func (c *Control) keepConsumers(ctx context.Context, ended EndedState, awaited []string) (kept []string, err error) {
	var rewound []string
	for _, g := range ended.Groups {
		if slices.Contains(awaited, g.ID) {
			rewound = append(rewound, g.topics(ended.Image)...)
		}
	}
	for _, g := range ended.Groups {
		if !g.LongLived || slices.Contains(awaited, g.ID) {
			continue
		}
		topics := g.topics(ended.Image)
		if _, err := c.CreateTopics(ctx, definitionsOf(ended.Image, topics)); err != nil {
			return nil, err
		}
		if g.Membership == nil || slices.ContainsFunc(topics, func(t string) bool { return slices.Contains(rewound, t) }) {
			continue
		}
		ok, err := c.keepGroup(ctx, ended, &g, topics)
		if err != nil {
			return nil, problemFor("the reset is done, but group "+g.ID+" can't be kept", err)
		}
		if ok {
			kept = append(kept, g.ID)
		}
	}
	return kept, nil
}

// definitionsOf returns the definitions with which these topics can be re-created, without records.
func definitionsOf(img *metadata.Image, names []string) (topics []NewTopic) {
	for _, name := range names {
		if t := img.Topic(name); !metadata.IsInternalTopic(name) {
			topics = append(topics, NewTopic{Name: name, Partitions: int32(len(t.Partitions)),
				Replicas: int16(len(t.Partitions[0].Replicas)),
				Config:   img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name})})
		}
	}
	return topics
}

// keepGroup restores one group's members and offsets after a reset. It returns false and changes nothing if the
// members' positions would become invalid.
func (c *Control) keepGroup(ctx context.Context, ended EndedState, g *EndedGroup, topics []string) (bool, error) {
	empty, ok, err := c.emptyPartitions(ctx, ended, topics)
	if !ok {
		return false, err
	}
	offsets := slices.DeleteFunc(slices.Clone(g.Offsets), func(o groupcoord.CommittedOffset) bool {
		return !slices.Contains(topics, o.Topic) ||
			slices.Contains(empty, storage.TopicPartition{Topic: o.Topic, Partition: o.Partition})
	})
	for _, tp := range empty {
		end := ended.EndOffsets[tp]
		if _, err := c.continueAt(ctx, tp, end); err != nil {
			return false, err
		}
		if slices.ContainsFunc(g.Members, func(m Member) bool { return len(m.Partitions[tp.Topic]) > 0 }) {
			offsets = append(offsets, groupcoord.CommittedOffset{Topic: tp.Topic, Partition: tp.Partition, Offset: end})
		}
	}
	if err := c.ensureCoordinator(ctx, g.ID); err != nil {
		return false, err
	}
	return true, c.onCoordinator(ctx, g.ID, func(s *groupcoord.Service) error {
		if len(offsets) > 0 {
			if err := commitOffsets(s, g.ID, offsets); err != nil {
				return err
			}
		}
		return s.RestoreMembership(g.Membership)
	})
}

// emptyPartitions lists the partitions of these topics that have no records after the reset. ok is false if a topic's
// partition count has changed, or if a partition has records and its end offset has changed.
func (c *Control) emptyPartitions(ctx context.Context, ended EndedState, topics []string) (
	empty []storage.TopicPartition, ok bool, err error) {
	_, img, err := c.view()
	if err != nil {
		return nil, false, err
	}
	for _, name := range topics {
		t, before := img.Topic(name), ended.Image.Topic(name)
		if t == nil || t.ID != before.ID || len(t.Partitions) != len(before.Partitions) {
			return nil, false, nil
		}
		for i := range int32(len(t.Partitions)) {
			var start, end int64
			if err := c.onLeader(ctx, name, i, func(p *replica.Partition) error {
				start, end, _ = p.Offsets()
				return nil
			}); err != nil {
				return nil, false, err
			}
			tp := storage.TopicPartition{Topic: name, Partition: i}
			switch previousEnd := ended.EndOffsets[tp]; {
			case start == end && end <= previousEnd:
				empty = append(empty, tp)
			case end != previousEnd:
				return nil, false, nil
			}
		}
	}
	return empty, true, nil
}
