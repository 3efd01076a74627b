package console

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/lag"
)

// lagSource returns the source of a group's account. It sees everything, so a call removes what its caller may not see.
func (k *kafka) lagSource() lag.Client { return lag.Client{Brokers: lagBrokers{k}} }

// lagBrokers implements lag.Brokers.
type lagBrokers struct{ *kafka }

func (b lagBrokers) Request(ctx context.Context, node int32, r kmsg.Request) (kmsg.Response, error) {
	return sendRequest[kmsg.Response](ctx, b.kafka, node, r.GetVersion(), r)
}

func (b lagBrokers) Nodes() []int32 { return slices.Collect(maps.Keys(b.activeBrokers())) }

func (b lagBrokers) Route(id lag.ID) lag.Route {
	if p := b.Image().Partition(id.Topic, id.Partition); p != nil {
		return lag.Route{Leader: p.Leader}
	}
	return lag.Route{Leader: unknown}
}

func (b lagBrokers) Coordinator(_ context.Context, group string) (int32, error) {
	shard, _ := b.shardOf(group) // without the topic, no partition has a leader
	return b.leader(shard)
}
