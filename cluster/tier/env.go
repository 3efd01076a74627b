package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// env is what all parts of a Manager share: its dependencies, its counters and its goroutines. It has no method
// that deletes objects; see deleters.go.
type env struct {
	cfg      Config
	node     Node
	log      *slog.Logger
	interval time.Duration // remote.log.manager.task.interval.ms
	started  time.Time
	random   func() uint64
	// parallelism is how many small requests one task may send at the same time.
	parallelism int
	counts      counters

	// stopped is canceled when Run's context is canceled. It is the context for work that runs outside Run's goroutines.
	stopped context.Context //nolint:containedctx // the Manager's lifetime
	stop    context.CancelFunc
	running sync.WaitGroup
	// closing keeps spawn from adding to running once close waits for it.
	closing sync.Mutex
}

func newEnv(cfg Config) *env {
	e := &env{cfg: cfg, node: errorMarkingNode{cfg.Node}, log: cfg.Log, started: time.Now(), random: cfg.Random,
		interval:    replica.SaturatedMillis(cfg.Static.Long("remote.log.manager.task.interval.ms")),
		parallelism: cmp.Or(cfg.ParallelRequests, parallelRequests)}
	if e.random == nil {
		e.random = rand.Uint64
	}
	e.stopped, e.stop = context.WithCancel(context.Background())
	return e
}

// spawn runs work in a goroutine for which the test clock waits. It returns false if the Manager has stopped.
func (e *env) spawn(work func()) bool {
	e.closing.Lock()
	defer e.closing.Unlock()
	if e.stopped.Err() != nil {
		return false
	}
	hold := e.cfg.Clock.Hold()
	e.running.Go(func() {
		defer hold.Release()
		work()
	})
	return true
}

// close stops the goroutines, and waits for them.
func (e *env) close() {
	e.closing.Lock()
	e.stop()
	e.closing.Unlock()
	e.running.Wait()
}

// newSignal returns a channel for wake.Signal.
func newSignal() chan struct{} { return make(chan struct{}, 1) }

// awaitSignal waits for a signal or a timeout. It returns false once ctx is done.
func awaitSignal(ctx context.Context, signal <-chan struct{}, timeout time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(timeout):
	}
	return ctx.Err() == nil
}

func (e *env) nowMillis() int64 {
	return e.started.UnixMilli() + time.Since(e.started).Milliseconds()
}

func (e *env) listingInterval() time.Duration { return min(e.interval, time.Hour) * listingRounds }

func (e *env) recheckInterval() time.Duration { return min(e.interval, time.Hour) * recheckRounds }

func (e *env) do(ctx context.Context, op metadata.Operation) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	_, err := e.node.Do(ctx, op)
	return err
}

func changeOf(p *replica.Partition, leaderEpoch int32) metadata.RemoteLogChange {
	return metadata.RemoteLogChange{TopicID: p.TopicID(), Partition: p.Name().Partition, LeaderEpoch: leaderEpoch}
}

func (e *env) setState(ctx context.Context, key metadata.TieringKey, value string) error {
	err := e.do(ctx, metadata.SetTieringState{Key: key, Old: e.node.Image().TieringState(key), New: value})
	if err == nil && e.node.Image().TieringState(key) != value {
		err = errors.New("another kbroker tier command is running; try again")
	}
	return err
}

// updateState is setState, unless this broker's metadata already has the value.
func (e *env) updateState(ctx context.Context, key metadata.TieringKey, value string) error {
	if e.node.Image().TieringState(key) == value {
		return nil
	}
	return e.setState(ctx, key, value)
}

// announce makes all brokers check the store again. If another broker does that at the same time, that is as good.
func (e *env) announce(ctx context.Context) error {
	if err := e.node.CatchUp(ctx); err != nil {
		return err
	}
	old := e.node.Image().TieringState(metadata.TieringResolved)
	return e.do(ctx, metadata.SetTieringState{Key: metadata.TieringResolved, Old: old, New: e.newToken()})
}

// brokerKey returns the key of a value of metadata.Image.TieringState that each broker has for itself.
func brokerKey(name string, broker int32) metadata.TieringKey {
	return metadata.TieringKey(fmt.Sprintf("%s-%d", name, broker))
}

// eachTiered calls fn for each hosted tiered partition whose log is open, until fn returns false.
func (e *env) eachTiered(fn func(*replica.Partition) bool) {
	if e.node.Image().NumTieredPartitions() == 0 {
		return
	}
	e.node.Partitions(func(p *replica.Partition) bool {
		return !isOpenTiered(p) || fn(p)
	})
}

func isOpenTiered(p *replica.Partition) bool {
	return p.RemoteLog() != nil && p.OpenedLog() != nil && !p.Stopped()
}

// leaderSnapshot returns a partition's current state. It returns false unless this broker is the leader and can read
// the log.
func leaderSnapshot(p *replica.Partition) (replica.LeaderView, *snapshot, bool) {
	v, ok := p.TieredLeader()
	if !ok {
		return v, nil, false
	}
	local, err := v.Log.SegmentsFrom(v.Remote.Next())
	s := &snapshot{config: v.Log.Config(), remote: v.Remote, local: local, highWatermark: v.HighWatermark,
		lastStable: v.LastStable}
	return v, s, err == nil && s.config.Tiering.Enabled
}

func (e *env) hostedByID() map[partitionID]*replica.Partition {
	hosted := map[partitionID]*replica.Partition{}
	e.eachTiered(func(p *replica.Partition) bool {
		hosted[partitionID{topic: p.TopicID(), partition: p.Name().Partition}] = p
		return true
	})
	return hosted
}

// locallyHeld returns the objects of which this broker has any records on disk.
func (e *env) locallyHeld() (keys []metadata.RemoteKey) {
	e.eachTiered(func(p *replica.Partition) bool {
		local := storage.OffsetRange{Start: p.OpenedLog().LogStartOffset(), End: p.OpenedLog().LogEndOffset()}
		for _, s := range overlapping(p.RemoteLog(), local) {
			keys = append(keys, remoteKey(p, s))
		}
		return true
	})
	return keys
}
