package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/lookup"
)

// membership returns the client options for joining the consumer group.
func (c *call) membership(cfg *clientConfig) []kgo.Opt {
	if !cfg.autoCommit {
		return append(cfg.memberOptions(), kgo.DisableAutoCommit())
	}
	return append(cfg.memberOptions(), kgo.AutoCommitMarks(),
		kgo.OnPartitionsAssigned(func(ctx context.Context, client *kgo.Client, added map[string][]int32) {
			c.initPositions(ctx, client, cfg, added)
		}))
}

// memberOptions returns the client options for the group and its protocol.
func (cfg *clientConfig) memberOptions() []kgo.Opt {
	opts := append(slices.Clone(cfg.groupOpts), kgo.ConsumerGroup(cfg.group))
	if cfg.consumerProtocol {
		return append(opts, kgo.ServerSideBalancer(), kgo.Balancers(cfg.remoteAssignor))
	}
	return append(opts, kgo.Balancers(cfg.balancers...))
}

// initPositions sets the position of partitions that have no committed offset, so that the next commit includes them
// even if they deliver no records. The group's lag is then visible for all partitions, as with the Java consumer.
func (c *call) initPositions(ctx context.Context, client *kgo.Client, cfg *clientConfig, added map[string][]int32) {
	admin, topics := kadm.NewClient(client), []string{}
	for topic := range added {
		topics = append(topics, topic)
	}
	if len(topics) == 0 || cfg.reset.strategy == noReset {
		return
	}
	committed, err := lookup.CommittedOffsets(ctx, admin, cfg.group)
	if err != nil {
		// Give up silently. The offsets of partitions that deliver records are committed anyway.
		return
	}
	list := admin.ListEndOffsets
	switch {
	case cfg.reset.strategy == resetToEarliest:
		list = admin.ListStartOffsets
	case cfg.reset.strategy == resetByDuration:
		list = func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			listed, err := admin.ListOffsetsAfterMilli(ctx, cfg.reset.sinceMillis, topics...)
			// The Java consumer has no position in a partition until that has a record of the period.
			for _, partitions := range listed {
				maps.DeleteFunc(partitions, func(_ int32, o kadm.ListedOffset) bool { return o.Timestamp < 0 })
			}
			return listed, err
		}
	case client.OptValue(kgo.FetchIsolationLevel) == int8(1): // read_committed starts at the last stable offset
		list = admin.ListCommittedOffsets
	}
	selected, err := list(ctx, topics...)
	if err != nil {
		fmt.Fprintf(c.Err, "cannot look up the initial offsets of the assigned partitions: %s\n",
			formatException(err))
		return
	}
	positions := map[string]map[int32]kgo.EpochOffset{}
	for topic, partitions := range added {
		for _, p := range partitions {
			if o, ok := committed.Lookup(topic, p); ok && o.At >= 0 {
				continue
			}
			if at, ok := selected.Lookup(topic, p); ok && at.Err == nil {
				if positions[topic] == nil {
					positions[topic] = map[int32]kgo.EpochOffset{}
				}
				positions[topic][p] = kgo.EpochOffset{Epoch: -1, Offset: at.Offset}
			}
		}
	}
	client.SetOffsets(positions)
}
