package control

import (
	"context"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/coord"
)

// EachGroupShard runs eachShard for the group coordinator. The errors of then are converted like those of an eviction.
func (c *Control) EachGroupShard(ctx context.Context, then func() error) error {
	_, img, err := c.view()
	if err != nil {
		return err
	}
	return eachShard(ctx, c, img.Topic(groupcoord.OffsetsTopic),
		func(b Broker) *coord.Runtime[*groupcoord.Shard] { return b.Groups().Runtime() },
		func(*groupcoord.Shard) func(Broker) error {
			return func(Broker) error {
				if err := then(); err != nil {
					return problemFor("the member can't be removed", err)
				}
				return nil
			}
		})
}

// MakeOffsetsTopic creates __consumer_offsets.
func (c *Control) MakeOffsetsTopic(ctx context.Context) error {
	return c.cfg.Brokers()[0].MakeOffsetsTopic(ctx)
}
