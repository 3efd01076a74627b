package txncoord

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// StateTopic is the internal topic that holds the transactional IDs.
const StateTopic = "__transaction_state"

// ProducerIDs allocates producer IDs. It never returns the same ID twice.
type ProducerIDs interface {
	NextProducerID(ctx context.Context) (int64, error)
}

// MarkersWriter writes a transaction's marker into its partitions, whichever brokers lead them.
type MarkersWriter interface {
	// WriteMarkers calls done once for each partition: with nil when the marker is committed, or with the error.
	// ErrMarkerNotNeeded means that the partition was deleted or doesn't need the marker.
	WriteMarkers(tps []TopicPartition, m coord.Marker, done func(tp TopicPartition, err error))
}

// OwnMarkers reports the state of markers in the partitions that this broker leads.
type OwnMarkers interface {
	// Committed reports whether a producer's last marker in a partition is committed. It returns true if the partition was
	// deleted.
	Committed(tp TopicPartition, producerID int64) bool
	// LastMarker returns the offset of the producer's last marker, or -1 if it is unknown.
	LastMarker(tp TopicPartition, producerID int64) int64
	// AwaitCommitted calls done once the marker is committed, or with an error if it currently cannot be.
	AwaitCommitted(tp TopicPartition, producerID int64, done func(error))
	// HasReaders reports whether consumers may be waiting to read a partition. That is false for __consumer_offsets,
	// because committed offsets are served from memory.
	HasReaders(tp TopicPartition) bool
}

// Deps is what a Service needs from the broker.
type Deps struct {
	// Partitions returns how many partitions the state topic has; 0 if it doesn't exist yet.
	Partitions  func() int32
	ProducerIDs ProducerIDs
	Markers     MarkersWriter
	// Own reports whether the markers in this broker's partitions are committed. It is set on a standalone broker, and nil
	// in a cluster. If it is set, the coordinator omits some records and fsyncs (see unwritten.go).
	Own OwnMarkers
	// Epochs may be nil if no partition can come from another cluster (see coordinator_epoch.go).
	Epochs CoordinatorEpochs
	// AdmitTransaction, if set, returns an error if a partition of the state topic has no space for a new transaction or
	// producer. Its log accepts all records, so that the open transactions can end.
	AdmitTransaction func(partition int32) error
	// Host defaults to the system clock and real goroutines.
	Host coord.Host
}

// Service is the transaction coordinator of a broker. It routes each request to the shard that owns the transactional
// ID. All methods are safe for concurrent use. A Reply callback is called exactly once, possibly before the method
// returns, and never with locks held.
type Service struct {
	cfg     Config
	log     *slog.Logger
	deps    Deps
	runtime *coord.Runtime[*Shard]
	// incarnations generates the values of Shard.incarnation.
	incarnations atomic.Uint32
	// ctx is canceled when Close is called.
	ctx    context.Context
	cancel context.CancelFunc
	// background tracks the goroutines that fetch producer IDs or raise epochs. None starts after closed is set.
	background sync.WaitGroup
	mu         sync.Mutex
	closed     bool
	markers    markerQueue
	hold       endTxnHold
	// raising holds the shards whose epoch is being raised.
	raising sync.Map
}

// New returns a coordinator that has no shards yet.
func New(cfg Config, log *slog.Logger, deps Deps) *Service {
	deps.Host = deps.Host.OrDefault()
	s := &Service{cfg: cfg, log: log, deps: deps}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.markers.s = s
	s.runtime = coord.New(coord.Config{Host: deps.Host, Logger: log,
		CommitTimeout: time.Duration(cfg.CommitTimeoutMillis) * time.Millisecond},
		func(partition, leaderEpoch int32) *Shard {
			return newShard(cfg, log, partition, leaderEpoch, s.incarnations.Add(1), s)
		})
	return s
}

// Runtime returns the runtime that holds the shards. The caller loads and unloads them as this broker gains and loses
// the leadership of their partitions.
func (s *Service) Runtime() *coord.Runtime[*Shard] { return s.runtime }

// Close fails all delayed requests and stops writing markers. Later requests fail with NOT_COORDINATOR.
func (s *Service) Close() {
	for _, partition := range s.runtime.Partitions() {
		// A shard that is still loading is skipped. The next coordinator recovers any state that was not written to the log.
		_ = s.runtime.DoLoaded(partition, func(m *Shard, out *coord.Output) { m.Flush(out) })
	}
	s.cancel()
	s.runtime.Close()
	s.markers.retries.Close()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.background.Wait()
}

// PartitionFor returns the partition of the state topic that is responsible for a transactional ID (rule TXN-01 in
// kafka-rules.md).
func (s *Service) PartitionFor(id string) int32 {
	n := s.cfg.NumPartitions
	if has := s.deps.Partitions(); has > 0 {
		n = has
	}
	return coord.PartitionFor(id, n)
}

func (s *Service) do(id string, op func(m *Shard, out *coord.Output)) error {
	return s.runtime.Do(s.PartitionFor(id), op)
}

// inBackground runs f in a goroutine that Close waits for. It returns false instead if the service is closed.
func (s *Service) inBackground(f func()) bool {
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.background.Add(1)
	}
	s.mu.Unlock()
	if !closed {
		s.deps.Host.Go(&s.background, func() {
			defer s.background.Done()
			f()
		})
	}
	return !closed
}

// producerIDTimeout is how long to wait for the controller when a new block of producer IDs is needed.
const producerIDTimeout = 3 * time.Second

// withNewProducerID allocates a producer ID and passes it to the first callback. If the allocation fails, it calls the
// second callback with the error code for the client.
func (s *Service) withNewProducerID(then func(id int64), fail func(code int16)) {
	started := s.inBackground(func() {
		ctx, cancel := context.WithTimeout(s.ctx, producerIDTimeout)
		id, err := s.deps.ProducerIDs.NextProducerID(ctx)
		cancel()
		switch {
		case err == nil:
			then(id)
		case s.ctx.Err() != nil:
			fail(kerr.NotCoordinator.Code)
		default: // the controller is unavailable; as in Kafka, clients retry
			s.log.Warn("failed to allocate a producer ID for a transactional ID", "error", err)
			fail(kerr.CoordinatorLoadInProgress.Code)
		}
	})
	if !started {
		fail(kerr.NotCoordinator.Code)
	}
}

// InitProducerID assigns a producer ID and epoch to a transactional ID. The caller sets only ID, TimeoutMillis,
// Expected and Reply.
func (s *Service) InitProducerID(r InitProducerID) {
	r.NewProducerID = noProducerID
	s.initProducerID(&r)
}

func (s *Service) initProducerID(r *InitProducerID) {
	r.OnNeedsID = func() {
		s.withNewProducerID(func(id int64) {
			withID := *r
			withID.NewProducerID = id
			s.initProducerID(&withID)
		}, func(code int16) { r.Reply(noProducer, code) })
	}
	fail := func(err error) { r.Reply(noProducer, coord.ResponseCode(err)) }
	s.runtime.Serve(s.PartitionFor(r.ID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		guarded := *r
		guarded.Reply = func(p Producer, code int16) { guard.Send(func() { r.Reply(p, code) }, code) }
		m.initProducerID(out, &guarded)
	})
}

// AddPartitions adds partitions to a transaction.
func (s *Service) AddPartitions(r *AddPartitions) {
	fail := func(err error) { r.Reply(coord.ResponseCode(err)) }
	s.runtime.Serve(s.PartitionFor(r.ID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		guarded := *r
		guarded.Reply = func(code int16) {
			send := func() { r.Reply(code) }
			// Clients add partitions themselves only in transaction version 1, whose transactions share an epoch. A replaced
			// coordinator may therefore have found the partitions in the producer's previous transaction.
			fromClient := !r.Implicit && !r.NoWait
			if code == 0 && guarded.redundant && fromClient {
				guard.SendConfirmed(send)
			} else {
				guard.Send(send, code)
			}
		}
		m.addPartitions(out, &guarded)
	})
}

// VerifyPartitions reports which of the partitions are part of a transaction.
func (s *Service) VerifyPartitions(r *VerifyPartitions) {
	fail := func(err error) { r.Reply(slices.Repeat([]int16{coord.ResponseCode(err)}, len(r.Partitions))) }
	s.runtime.Serve(s.PartitionFor(r.ID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		guarded := *r
		guarded.Reply = func(codes []int16) { guard.Send(func() { r.Reply(codes) }, codes...) }
		m.verifyPartitions(out, &guarded)
	})
}

// EndTxn commits or aborts a transaction. The caller sets only ID, Producer, Commit, V2 and Reply.
func (s *Service) EndTxn(r EndTxn) {
	r.NewProducerID = noProducerID
	if !s.hold.tryDelay(&r) {
		s.endTxn(&r)
	}
}

func (s *Service) endTxn(r *EndTxn) {
	r.OnNeedsID = func() {
		s.withNewProducerID(func(id int64) {
			withID := *r
			withID.NewProducerID = id
			s.endTxn(&withID)
		}, func(code int16) { r.Reply(noProducer, code) })
	}
	fail := func(err error) { r.Reply(noProducer, coord.ResponseCode(err)) }
	s.runtime.Serve(s.PartitionFor(r.ID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		guarded := *r
		guarded.Reply = func(p Producer, code int16) { guard.Send(func() { r.Reply(p, code) }, code) }
		m.endTxn(out, &guarded)
	})
}

// DescribeTransaction is Describe for a client. It calls done once, with the error code for the response.
func (s *Service) DescribeTransaction(id string, done func(d Description, code int16)) {
	fail := func(err error) { done(Description{}, coord.ResponseCode(err)) }
	s.runtime.Serve(s.PartitionFor(id), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		var code int16
		d, found := m.describe(id)
		if !found {
			code = kerr.TransactionalIDNotFound.Code
		}
		out.Reply(func() { guard.Send(func() { done(d, code) }, code) })
	})
}

// Describe returns the state of a transactional ID. found is false if there is no such ID; err is set if the
// coordinator is unavailable.
func (s *Service) Describe(id string) (d Description, found bool, err error) {
	err = s.do(id, func(m *Shard, _ *coord.Output) { d, found = m.describe(id) })
	return d, found, err
}

// List returns the transactional IDs of all shards on this broker. loading is true if some shards are still loading.
func (s *Service) List() (list []Description, loading bool) {
	for _, partition := range s.runtime.Partitions() {
		if err := s.runtime.Do(partition, func(m *Shard, _ *coord.Output) { list = append(list, m.List()...) }); err != nil {
			loading = true
		}
	}
	return list, loading
}

// Stats counts the transactional IDs of each loaded shard on this broker.
func (s *Service) Stats() (stats []Stats) {
	for _, partition := range s.runtime.Partitions() {
		// Shards that are loading or being unloaded are omitted.
		_ = s.runtime.DoLoaded(partition, func(m *Shard, _ *coord.Output) { stats = append(stats, m.stats()) })
	}
	return stats
}

// WriteMarkers implements the effects interface.
func (s *Service) WriteMarkers(m Markers) { s.markers.write(m) }

// AwaitMarkers implements the effects interface.
func (s *Service) AwaitMarkers(m Markers) { s.markers.await(m) }

// MarkersCommitted implements the effects interface.
func (s *Service) MarkersCommitted(producerID int64, partitions []TopicPartition) bool {
	for _, tp := range partitions {
		if !s.deps.Own.Committed(tp, producerID) {
			return false
		}
	}
	return true
}

// Standalone implements the effects interface.
func (s *Service) Standalone() bool { return s.deps.Own != nil }

// AdmitTransaction implements the effects interface.
func (s *Service) AdmitTransaction(partition int32) error {
	if s.deps.AdmitTransaction == nil {
		return nil
	}
	return s.deps.AdmitTransaction(partition)
}

var _ effects = (*Service)(nil)
