package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/storage"
)

const (
	// callScrub is the kind of a scrubCall. Older brokers reject it.
	callScrub byte = 32
	// repairChunkBytes is how many bytes of records a repair requests at a time.
	repairChunkBytes = 1 << 20
	// repairReadTimeout limits each of those requests. Closing a log waits for one.
	repairReadTimeout = 10 * time.Second
)

// ErrBrokerDown is the error of a request to the scrubber of a broker that can't be reached.
var ErrBrokerDown = errors.New("it is down or doesn't respond")

// scrubCall is a request to another broker's scrubber. With Read, the response is a storage.IntactRecords. With
// Compare or Sum, it is a storage.Fingerprints, with Step a scrub.Progress, and with Offer a scrub.OfferProgress.
// With Deletions, it lists each StuckDeletion, and with TxnWaits each replica.TxnWait. With LargestTopic, it is one.
// Otherwise it lists damaged replicas.
type scrubCall struct {
	Read    *intactRead  `json:"read,omitempty"`
	Compare *intactRead  `json:"compare,omitempty"`
	Sum     *intactRead  `json:"sum,omitempty"`
	Step    *scrub.Step  `json:"step,omitempty"`
	Offer   *scrub.Offer `json:"offer,omitempty"`

	Deletions    bool `json:"deletions,omitempty"`
	TxnWaits     bool `json:"txnWaits,omitempty"`
	LargestTopic bool `json:"largestTopic,omitempty"`
}

type intactRead struct {
	Topic     string              `json:"topic"`
	TopicID   metadata.TopicID    `json:"topicId"`
	Partition int32               `json:"partition"`
	Offsets   storage.OffsetRange `json:"offsets"`
	// LeaderEpoch is the latest one that the sender of a Read knows. It is new in format version 13.
	LeaderEpoch int32 `json:"leaderEpoch,omitempty"`
}

func (n *Node) newScrubber() *scrub.Scrubber {
	return scrub.New(scrub.Config{
		Rate: n.cfg.ScrubRate, Sources: n.repairSources, Behind: n.replicasBehind, NowMillis: n.cfg.Clock.NowMillis,
		Peers: n.comparisonPeers, OutOfSync: n.isOutOfSync,
		Logger: n.log, ChangeLosses: n.changeLosses, StopsOnLoss: n.stopsOnLoss,
		Space: n.spaceFor, MeasureSpace: func() { n.cfg.Manager.DiskBytes() }, FS: n.cfg.FS, Dir: n.cfg.MetadataDir,
		Replicas: func(yield func(scrub.Replica) bool) {
			n.Partitions(func(p *replica.Partition) bool { return yield(p) })
		},
	})
}

// Scrubber returns the scrubber of this node's logs.
func (n *Node) Scrubber() *scrub.Scrubber { return n.scrubber }

// repairSources returns the other copies of a replica: the in-sync replicas, the object store, then the other replicas.
func (n *Node) repairSources(r scrub.Replica) []scrub.Source {
	tp := r.Name()
	p, err := n.Partition(tp.Topic, tp.Partition)
	info := n.latest.Load().Partition(tp.Topic, tp.Partition)
	if err != nil || info == nil {
		return nil
	}
	var inSync, others []scrub.Source
	for _, id := range info.Replicas {
		source := scrub.Source{Name: fmt.Sprintf("broker %d", id), InSync: slices.Contains(info.ISR, id),
			Read: func(ctx context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error) {
				return callScrubber[storage.IntactRecords](ctx, n, id, scrubCall{Read: &intactRead{Topic: tp.Topic,
					TopicID: p.TopicID(), Partition: tp.Partition, Offsets: wanted, LeaderEpoch: info.LeaderEpoch}})
			}}
		switch {
		case id == n.cfg.NodeID:
		case source.InSync:
			inSync = append(inSync, source)
		default:
			others = append(others, source)
		}
	}
	if p.RemoteLog() != nil {
		inSync = append(inSync, scrub.Source{Name: "the object store", InSync: true,
			Read: func(ctx context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error) {
				ctx, cancel := context.WithTimeout(ctx, repairReadTimeout)
				defer cancel()
				if n.tier == nil {
					return storage.IntactRecords{}, replica.ErrRemoteUnavailable
				}
				return n.tier.ReadIntact(ctx, p, wanted, repairChunkBytes)
			}})
	}
	return append(inSync, others...)
}

// comparisonPeers returns the other in-sync replicas. They begin with this broker's successor in the ISR, so that every
// broker serves as many comparisons as it requests.
func (n *Node) comparisonPeers(r scrub.Replica) (peers []scrub.Peer, err error) {
	tp := r.Name()
	p, err := n.Partition(tp.Topic, tp.Partition)
	info := n.latest.Load().Partition(tp.Topic, tp.Partition)
	if err != nil || info == nil || len(info.Replicas) == 1 {
		return nil, err
	}
	self := slices.Index(info.ISR, n.cfg.NodeID)
	others := slices.Concat(info.ISR[self+1:], info.ISR[:max(self, 0)])
	if len(others) == 0 || r.Stopped() {
		return nil, scrub.ErrNotInSync
	}
	read := func(wanted storage.OffsetRange) *intactRead {
		return &intactRead{Topic: tp.Topic, TopicID: p.TopicID(), Partition: tp.Partition, Offsets: wanted}
	}
	for _, id := range others {
		peers = append(peers, scrub.Peer{Name: fmt.Sprintf("broker %d", id),
			Fingerprints: func(ctx context.Context, wanted storage.OffsetRange) (storage.Fingerprints, error) {
				return callScrubber[storage.Fingerprints](ctx, n, id, scrubCall{Compare: read(wanted)})
			},
			FingerprintSum: func(ctx context.Context, wanted storage.OffsetRange) (storage.Fingerprints, error) {
				return callScrubber[storage.Fingerprints](ctx, n, id, scrubCall{Sum: read(wanted)})
			}})
	}
	return peers, nil
}

func (n *Node) isOutOfSync(r scrub.Replica) bool {
	info := n.latest.Load().Partition(r.Name().Topic, r.Name().Partition)
	return info != nil && !slices.Contains(info.ISR, n.cfg.NodeID)
}

// replicasBehind returns the partitions that are assigned to this broker, but aren't in sync or aren't online here.
func (n *Node) replicasBehind() (behind []storage.TopicPartition) {
	img := n.Image()
	for _, topic := range img.TopicNames() {
		for i, info := range img.Topic(topic).Partitions {
			if !slices.Contains(info.Replicas, n.cfg.NodeID) {
				continue
			}
			p, err := n.Partition(topic, int32(i))
			if err != nil || !slices.Contains(info.ISR, n.cfg.NodeID) || logHasFailed(p) {
				behind = append(behind, storage.TopicPartition{Topic: topic, Partition: int32(i)})
			}
		}
	}
	return behind
}

func logHasFailed(p *replica.Partition) bool {
	l := p.OpenedLog()
	return l != nil && l.Err() != nil
}

// callScrubber sends a request to the scrubber of a broker, which may be this one.
func callScrubber[T any](ctx context.Context, n *Node, broker int32, call scrubCall) (result T, err error) {
	if broker == n.cfg.NodeID {
		local, err := n.serveScrubCall(call)
		result, _ = local.(T)
		return result, err
	}
	if n.cfg.Transport == nil {
		return result, ErrBrokerDown
	}
	ctx, cancel := context.WithTimeout(ctx, repairReadTimeout)
	defer cancel()
	response, err := n.call(ctx, broker, callScrub, call)
	switch {
	case errors.Is(err, quorum.ErrNotController), errors.Is(err, quorum.ErrControllerMoved):
		return result, ErrBrokerDown
	case errors.Is(err, errBadCall):
		return result, scrub.ErrUnsupported
	case err != nil:
		return result, err
	}
	return result, json.Unmarshal(response.Result, &result)
}

func (n *Node) handleScrubCall(body []byte) (any, error) {
	var call scrubCall
	if err := json.Unmarshal(body, &call); err != nil {
		return nil, fmt.Errorf("%w: %w", errBadCall, err)
	}
	return n.serveScrubCall(call)
}

func (n *Node) serveScrubCall(call scrubCall) (any, error) {
	select {
	case <-n.tasksStarted:
	default:
		return nil, errNotRegistered // it doesn't host all its partitions yet
	}
	switch read := cmp.Or(call.Read, call.Compare, call.Sum); {
	case read != nil:
		p, err := n.Partition(read.Topic, read.Partition)
		if err != nil || p.TopicID() != read.TopicID {
			return nil, replica.ErrUnknownTopicOrPartition
		}
		if call.Sum != nil {
			return p.FingerprintSum(read.Offsets)
		}
		if call.Compare != nil {
			return p.Fingerprints(read.Offsets)
		}
		return p.ReadIntact(read.LeaderEpoch, read.Offsets, repairChunkBytes)
	case call.Step != nil:
		return n.scrubber.Advance(*call.Step)
	case call.Offer != nil:
		return n.serveOffer(*call.Offer)
	case call.Deletions:
		return n.refusals.list(), nil
	case call.TxnWaits:
		return n.ownTxnWaits(), nil
	case call.LargestTopic:
		return n.ownLargestTopic(), nil
	}
	damaged, _ := n.scrubber.Damaged()
	return damaged, nil
}

// BrokerResult is one broker's response to a request that was sent to all brokers.
type BrokerResult[T any] struct {
	Broker int32
	Result T
	Err    error
}

// callAllScrubbers sends a request to all registered brokers concurrently. A fenced broker counts as down.
func callAllScrubbers[T any](ctx context.Context, n *Node, call scrubCall) []BrokerResult[T] {
	brokers := n.Image().Brokers()
	results := make([]BrokerResult[T], len(brokers))
	var calls sync.WaitGroup
	for i, b := range brokers {
		r := &results[i]
		r.Broker, r.Err = b.ID, ErrBrokerDown
		if !b.Fenced || b.ID == n.cfg.NodeID {
			calls.Go(func() { r.Result, r.Err = callScrubber[T](ctx, n, b.ID, call) })
		}
	}
	calls.Wait()
	return results
}

// AdvanceScrub passes a step of a requested pass to all brokers, and returns their progress.
func (n *Node) AdvanceScrub(ctx context.Context, step scrub.Step) []BrokerResult[scrub.Progress] {
	return callAllScrubbers[scrub.Progress](ctx, n, scrubCall{Step: &step})
}

// DamagedReplicas returns the damaged replicas that each broker knows of.
func (n *Node) DamagedReplicas(ctx context.Context) []BrokerResult[[]scrub.Damage] {
	return callAllScrubbers[[]scrub.Damage](ctx, n, scrubCall{})
}
