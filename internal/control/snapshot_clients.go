package control

import (
	"context"
	"errors"
	"math"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// ClearClientState removes the group members and producer sequence numbers that a restored snapshot contained, because
// they are outdated. It also aborts the snapshot's open transactions, but only for the transactional IDs that clients
// were using before the restore, as reported by inUse. It must be called before the brokers serve clients again.
func (c *Control) ClearClientState(ctx context.Context, inUse func(transactionalID string) bool) error {
	_, img, err := c.view()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	if err := c.evictAll(ctx, img); err != nil {
		return err
	}
	anyInUse := false
	err = c.abortOpen(ctx, img, func(id string) bool {
		live := inUse(id)
		anyInUse = anyInUse || live
		return live
	})
	// A snapshot has sequence numbers only for open transactions, so there is no producer state to expire unless one of
	// their transactional IDs is in use.
	if err != nil || !anyInUse {
		return err
	}
	for _, b := range c.cfg.Brokers() {
		expireProducers(b, img)
	}
	return nil
}

// eachShard waits until each shard of a coordinator is loaded, and calls look with the shard. look returns a function,
// which eachShard calls after releasing the shard. That function's argument is the broker that hosts the shard. If
// the coordinator changes meanwhile, both are repeated with the next one.
func eachShard[M coord.Machine](ctx context.Context, c *Control, t *metadata.TopicInfo,
	runtimeOf func(Broker) *coord.Runtime[M], look func(M) (then func(Broker) error)) error {
	if t == nil {
		return nil
	}
	for partition := range int32(len(t.Partitions)) {
		var failure error
		done, _ := c.await(ctx, func(_ *waiter, brokers []Broker) (bool, error) {
			for _, b := range brokers {
				var then func(Broker) error
				if runtimeOf(b).Inspect(partition, func(m M) { then = look(m) }) == nil {
					failure = then(b)
					return !c.isTransient(failure), nil
				}
			}
			return false, nil
		})
		if failure != nil {
			return failure
		}
		if !done {
			return &rest.Problem{Status: http.StatusGatewayTimeout,
				Text: "the snapshot is restored, but the coordinators didn't load " + t.Name + " in time"}
		}
	}
	return nil
}

func (c *Control) evictAll(ctx context.Context, img *metadata.Image) error {
	return eachShard(ctx, c, img.Topic(groupcoord.OffsetsTopic),
		func(b Broker) *coord.Runtime[*groupcoord.Shard] { return b.Groups().Runtime() },
		func(s *groupcoord.Shard) func(Broker) error {
			groups := GroupsWithMembers(s, img)
			return func(b Broker) error {
				for _, g := range groups {
					for _, m := range g.Members {
						if err := evict(b.Groups(), &g, &m); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
							return problemFor("member "+m.ID+" of the snapshot can't be removed", err)
						}
					}
				}
				return nil
			}
		})
}

func (c *Control) abortOpen(ctx context.Context, img *metadata.Image, inUse func(string) bool) error {
	return eachShard(ctx, c, img.Topic(txncoord.StateTopic),
		func(b Broker) *coord.Runtime[*txncoord.Shard] { return b.Transactions().Runtime() },
		func(s *txncoord.Shard) func(Broker) error {
			owners := s.Owners()
			return func(b Broker) error {
				for _, o := range owners {
					if !inUse(o.TransactionalID) {
						continue
					}
					// Adopt aborts an open transaction. If the transaction was already being committed or aborted, it waits for the
					// markers.
					code := make(chan int16, 1)
					b.Transactions().Adopt(o, func(c int16) { code <- c })
					if err := kerr.ErrorForCode(<-code); err != nil {
						return problemFor("transaction "+o.TransactionalID+" of the snapshot can't be completed", err)
					}
				}
				return nil
			}
		})
}

// expireProducers expires the producer state in a broker's logs, so that the logs accept any sequence number. Otherwise
// they would reject a producer whose sequence numbers have advanced since the snapshot, and that error is fatal for
// librdkafka and KafkaJS producers.
func expireProducers(b Broker, img *metadata.Image) {
	for t := range img.Topics() {
		if metadata.IsInternalTopic(t.Name) {
			continue
		}
		for i := range int32(len(t.Partitions)) {
			p, err := b.Node().Partition(t.Name, i)
			// An error means that another broker hosts the partition.
			if err != nil {
				continue
			}
			if l, err := p.Log(); err == nil { // if the log is unavailable, producers get an error anyway
				l.ExpireProducers(math.MaxInt64)
			}
		}
	}
}
