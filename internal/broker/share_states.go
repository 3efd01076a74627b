package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// shareStates holds the share coordinator, and routes requests to the share coordinators on other brokers.
type shareStates struct {
	// Requests handles requests for any share partition, by routing them to its coordinator.
	sharecoord.Requests
	coordinator *sharecoord.Service
	router      *sharecoord.Router
	cluster     *shareCluster
}

// newShareStates creates the share coordinator.
func (s *state) newShareStates() {
	states := &s.shareStates
	states.coordinator = sharecoord.New(shareConfig(s.broker.cfg.Static), s.broker.loggers.Logger("sharecoord"),
		sharecoord.Deps{
			Partitions: func() int32 { return s.numPartitions(sharecoord.StateTopic) },
			Topics: func(id [16]byte) (int32, bool) {
				t := s.node.Image().TopicByID(id)
				if t == nil {
					return 0, false
				}
				return int32(len(t.Partitions)), true
			},
			Expected: func() map[[16]byte]bool { return s.node.Image().ExpectedTopicIDs() },
			Prune:    s.pruneShareStates,
			Host:     coord.HostOf(s.broker.options.Clock),
		})
	peers := s.newPeerClient(interbroker.Config{ChecksVersions: true, MaxRequests: sharecoord.Lanes})
	states.cluster = &shareCluster{s: s}
	states.cluster.ctx, states.cluster.cancel = context.WithCancel(context.Background())
	states.router = sharecoord.NewRouter(s.broker.cfg.NodeID, states.coordinator, states.cluster, peers, coord.Host{})
	states.Requests = sharecoord.Requests{Do: states.router.Do}
}

// served returns the handler for requests from other brokers about the share partitions that this broker coordinates.
func (s *shareStates) served() sharecoord.Requests {
	return sharecoord.Requests{Do: sharecoord.WithTimeout(sharecoord.RemoteTimeout, coord.Host{}, s.coordinator.Do)}
}

// shareCluster adapts the cluster to the share state router's interface.
type shareCluster struct {
	s *state
	// ctx is canceled when the broker stops.
	ctx    context.Context
	cancel context.CancelFunc
	// creation tracks the goroutine that creates the state topic. No such goroutine is started after ctx is done.
	creation sync.WaitGroup

	mu sync.Mutex
	// waiting holds the callbacks to call once the state topic exists. It is non-empty while the topic is being created.
	waiting []func()
}

func (c *shareCluster) Leader(partition int32) (node int32, ok bool) {
	return c.s.leaderOf(storage.TopicPartition{Topic: sharecoord.StateTopic, Partition: partition})
}

func (c *shareCluster) DataLeader(key sharecoord.Key) (node int32) {
	topic := c.s.node.Image().TopicByID(key.TopicID)
	if topic == nil {
		return -1
	}
	node, _ = c.s.leaderOf(storage.TopicPartition{Topic: topic.Name, Partition: key.Partition})
	return node
}

func (c *shareCluster) Reload(key sharecoord.Key) {
	c.s.sharePartitions.service.Reload(key.Group, share.Key{Topic: key.TopicID, Partition: key.Partition})
}

// stateTopicTimeout is how long the controller may take to create the state topic.
const stateTopicTimeout = 3 * time.Second

func (c *shareCluster) CreateTopic(done func()) {
	c.mu.Lock()
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		done()
		return
	}
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, done)
	if len(c.waiting) == 1 {
		c.creation.Go(c.createTopic)
	}
}

func (c *shareCluster) close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.creation.Wait()
}

func (c *shareCluster) createTopic() {
	ctx, cancel := context.WithTimeout(c.ctx, stateTopicTimeout)
	defer cancel()
	topic, _ := metadata.InternalTopic(sharecoord.StateTopic, c.s.broker.cfg.Static, c.s.node.Image())
	result, err := c.s.node.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{topic}})
	if err == nil {
		if r := result.([]metadata.CreatedTopic)[0].Err; r != nil && !errors.Is(r, kerr.TopicAlreadyExists) {
			err = r
		}
	}
	if err != nil {
		c.s.broker.log.Warn("failed to create the share group state topic", "error", err)
	}
	c.mu.Lock()
	waiting := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	for _, done := range waiting {
		done()
	}
}

// shareConfig reads the share coordinator's settings.
func shareConfig(s *config.Static) sharecoord.Config {
	c := sharecoord.DefaultConfig()
	c.NumPartitions = int32(s.Int("share.coordinator.state.topic.num.partitions"))
	c.UpdatesPerSnapshot = s.Int("share.coordinator.snapshot.update.records.per.snapshot")
	c.WriteTimeoutMillis = int64(s.Int("share.coordinator.write.timeout.ms"))
	c.Codec = batch.Codec(s.Int("share.coordinator.state.topic.compression.codec"))
	return c
}

// pruneShareStates deletes records of the state topic that the coordinator doesn't need any more.
func (s *state) pruneShareStates(partition int32, before int64) {
	p, err := s.node.Partition(sharecoord.StateTopic, partition)
	if err == nil {
		_, err = p.DeleteRecords(before)
	}
	if err != nil {
		s.broker.log.Debug("failed to delete old share group state; retrying later",
			"partition", partition, "error", err)
	}
}

// startShareStates loads the partitions of __share_group_state that this broker leads, and tracks later leadership
// changes.
func (s *state) startShareStates() {
	states := &s.shareStates
	topic := s.coordinatorTopic(sharecoord.StateTopic)
	// fresh is true if the partitions in a delta were just created. It is false for the first delta, which lists the
	// existing partitions.
	fresh := false
	s.node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		coord.ApplyDelta(states.coordinator.Runtime(), topic, d, fresh)
		if len(d.DeletedTopics) > 0 {
			gone := map[[16]byte]bool{}
			for _, t := range d.DeletedTopics {
				gone[t.ID] = true
			}
			states.coordinator.DeletedTopics(gone)
		}
		fresh = true
	})
	states.coordinator.Runtime().AwaitLoads()
}

func (s *shareStates) close() {
	if s.coordinator == nil {
		return
	}
	s.router.Close()
	s.cluster.close()
	s.coordinator.Close()
}

// serveShareGroups enables share groups in the group coordinator, by giving it access to the share coordinator and to
// log end offsets.
func (s *state) serveShareGroups() {
	s.groups.ServeShareGroups(groupcoord.ShareDeps{States: &s.shareStates, EndOffsets: s.endOffsets})
}
