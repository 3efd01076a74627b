package kafka

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// membership returns the client options for joining a consumer group.
func (c *call) membership(group string, props map[string]string, fromStart bool) []kgo.Opt {
	return append(memberSettings(props), kgo.ConsumerGroup(group), kgo.AutoCommitMarks(),
		kgo.OnPartitionsAssigned(func(ctx context.Context, client *kgo.Client, added map[string][]int32) {
			c.initPositions(ctx, client, group, added, fromStart)
		}))
}

// memberSettings converts the Java consumer's group properties, such as session.timeout.ms, to client options.
func memberSettings(props map[string]string) []kgo.Opt {
	opts := []kgo.Opt{kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer())} // Java's defaults
	if props["group.protocol"] == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
		if props["group.remote.assignor"] != "range" {
			opts = append(opts, kgo.Balancers(kgo.StickyBalancer()))
		}
	}
	if id := props["group.instance.id"]; id != "" {
		opts = append(opts, kgo.InstanceID(id))
	}
	for _, setting := range []struct {
		name string
		opt  func(time.Duration) kgo.GroupOpt
	}{{"auto.commit.interval.ms", kgo.AutoCommitInterval}, {"session.timeout.ms", kgo.SessionTimeout},
		{"heartbeat.interval.ms", kgo.HeartbeatInterval}} {
		if ms, err := strconv.Atoi(props[setting.name]); err == nil && ms > 0 {
			opts = append(opts, setting.opt(time.Duration(ms)*time.Millisecond))
		}
	}
	return opts
}

// initPositions sets the position of partitions that have no committed offset, so that the next commit includes them
// even if they deliver no records. The group's lag is then visible for all partitions, as with the Java consumer.
func (c *call) initPositions(ctx context.Context, client *kgo.Client, group string, added map[string][]int32,
	fromStart bool) {
	admin, topics := kadm.NewClient(client), []string{}
	for topic := range added {
		topics = append(topics, topic)
	}
	if len(topics) == 0 {
		return
	}
	committed, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		// Give up silently. The offsets of partitions that deliver records are committed anyway.
		return
	}
	list := admin.ListEndOffsets
	switch {
	case fromStart:
		list = admin.ListStartOffsets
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
