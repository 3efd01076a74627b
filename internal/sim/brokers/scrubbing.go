package brokers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/storage"
)

// This file connects scrub.Scrubber to the simulation, and is the operator who requests its passes. check_scrubs.go
// checks what it decides.

// unlimitedRate keeps the scrubber from waiting in real time.
const unlimitedRate = 1 << 50

var errUnreachable = errors.New("the broker can't be reached")

// scrubber is a process's scrub.Scrubber. One goroutine of the process runs all of its steps.
type scrubber struct {
	*scrub.Scrubber
	passes int
	// finalDue is set from the request for the run's last pass until its end.
	finalDue bool
}

// scrubberClock implements scrub.Clock.
type scrubberClock struct{ l *life }

func (c scrubberClock) Now() time.Time { return c.l.Now() }

func (c scrubberClock) Sleep(_ context.Context, d time.Duration) bool {
	c.l.Sleep(d.Microseconds())
	return !c.l.Dead
}

// scrubbedReplica wraps a partition for the scrubber.
type scrubbedReplica struct {
	*replica.Partition
	l *life
	r *hostedReplica
}

func (l *life) scrubbed(r *hostedReplica) scrubbedReplica { return scrubbedReplica{r.p, l, r} }

// DamageChanged is called before and after each attempt to repair the log.
func (s scrubbedReplica) DamageChanged() {
	s.l.awaitCleaning(s.r)
	s.l.checkDamage(s.r)
	s.Partition.DamageChanged()
}

// startScrubber stands in for scrub.Scrubber.Run.
func (l *life) startScrubber(logger *slog.Logger) {
	l.scrubber.Scrubber = scrub.New(scrub.Config{
		Rate: unlimitedRate, FS: l.n.fs, Dir: dataDir, NowMillis: l.n.wall, Clock: scrubberClock{l}, Logger: logger,
		Sources: l.sources, Peers: l.comparisonPeers, OutOfSync: l.isOutOfSync,
		ChangeLosses: l.changeLosses, Space: l.space,
		Behind:      func() []storage.TopicPartition { return nil },
		StopsOnLoss: func() bool { return l.w.cfg.Faulty.StopOnLoss },
		Replicas: func(yield func(scrub.Replica) bool) {
			for _, r := range l.sorted() {
				if !l.Dead && !yield(l.scrubbed(r)) {
					return
				}
			}
		},
	})

	var scrubLater func()
	scrubLater = func() {
		l.Later(l.Virtual(1000), "scrub", func() {
			l.Go(func() {
				l.scrub()
				scrubLater()
			})
		})
	}
	scrubLater()
}

// scrub runs one second of the scrubber's work, and the pass that the operator may request.
func (l *life) scrub() {
	w := l.w
	if l.n.damageDue || l.ownEpoch == 0 {
		return
	}
	defer l.endDeadPeers()
	l.scrubber.Step(context.Background(), scrub.TaskTick)
	damaged, _ := l.scrubber.Damaged()
	l.checkRepairs(damaged)

	switch accepted := l.acceptedLosses(damaged); {
	case l.scrubber.finalDue:
		l.checkFinalPass(l.runPass())
		l.scrubber.finalDue = false
	case len(accepted) > 0:
		l.runPass(accepted...)
	case w.damaged == l.n:
		l.n.nearlyFull = l.n.nearlyFull && !l.consumersAreDone()
		if w.Chance(0.4) { // not at once, so that the broker meets its corruption first
			l.scrubDamaged()
		}
	case w.hasTable() && w.Chance(0.1):
		l.runPass()
	}
}

// runPass is kbroker cluster scrub on one broker, with --accept-loss for the named partitions.
func (l *life) runPass(acceptLoss ...string) scrub.Progress {
	l.scrubber.passes++
	step := scrub.Step{ID: fmt.Sprint(l.scrubber.passes), AcceptLoss: acceptLoss}
	advance := func() scrub.Progress {
		progress, _ := l.scrubber.Advance(step) // if it fails, the pass isn't done
		return progress
	}

	advance()
	l.scrubber.Step(context.Background(), scrub.TaskPasses)
	step.Repair = true
	l.checkVerified(advance())
	l.scrubber.Step(context.Background(), scrub.TaskPasses)
	progress := advance()
	l.w.Note("node %d has scrubbed its logs: %+v", l.n.id, progress)
	return progress
}

// scrubDamaged runs a pass on the damaged broker, and ends the damage if that finds nothing left to repair.
func (l *life) scrubDamaged() {
	w := l.w
	wasBack := l.isBack()
	damages := w.stats.Damages
	progress := l.runPass()
	mayStayWrong := func(d scrub.Damage) bool {
		if r := l.replicaNamed(d.Partition); d.Disputed && r != nil {
			info := l.img.Partition(r.tp.Topic, r.tp.Partition)
			return len(info.ISR) < len(info.Replicas) // another replica may still decide
		}
		return !d.Skipped
	}
	isClean := progress.Done && len(progress.Unknown)+len(progress.Repaired) == 0 &&
		!slices.ContainsFunc(progress.Damaged, mayStayWrong)
	damagedAgain := w.stats.Damages != damages || l.n.damageDue

	// The sync keeps a power failure from bringing back a damaged log that was removed instead of repaired.
	if wasBack && isClean && !damagedAgain && l.isBack() && l.n.fs.SyncDir(dataDir) == nil && !l.Dead {
		w.Note("-- node %d is repaired", l.n.id)
		w.damaged, l.n.nearlyFull = nil, false
	}
}

// isBack reports whether a broker is ready, and all of its replicas are in ISRs that can commit.
func (l *life) isBack() bool {
	q := l.member.q.Quorum()
	isBehind := func(r *hostedReplica) bool {
		info := l.img.Partition(r.tp.Topic, r.tp.Partition)
		return r.log() == nil || !r.log().StartVerified() || !slices.Contains(info.ISR, l.n.id) || !l.w.hasMinISR(info)
	}
	return l.n.ready() && q.LeaderID >= 0 && len(q.Voters)%2 == 1 && !slices.ContainsFunc(l.sorted(), isBehind)
}

// replicaNamed returns the replica of a scrub.Damage, or nil if it is gone.
func (l *life) replicaNamed(partition string) *hostedReplica {
	tp, _ := storage.ParsePartitionDir(partition) // the scrubber has formatted it
	return l.replicas[tp]
}

// consumersAreDone reports whether the faults have ended, and the consumers have read this broker's partitions. A
// deferred repair waits for that, so that the run shows whether they get by without it.
func (l *life) consumersAreDone() bool {
	return l.w.Healing && !slices.ContainsFunc(l.sorted(), func(r *hostedReplica) bool { return l.w.Unread(r.p) != "" })
}

// space implements scrub.Config.Space.
func (l *life) space(*storage.Log) []scrub.Space {
	if !l.n.nearlyFull {
		return nil
	}
	l.w.stats.DeferredRepairs++
	return []scrub.Space{{Capacity: 1 << 30}}
}

// endDeadPeers ends the processes that have crashed while this one was reading their logs.
func (l *life) endDeadPeers() {
	for _, n := range l.w.nodes {
		if n != l.n && n.life != nil && n.life.Dead {
			n.life.onExit()
		}
	}
}

// remotely returns a function that calls another broker's replica.
func remotely[T any](l *life, id int32, r *hostedReplica,
	call func(*replica.Partition, storage.OffsetRange) (T, error)) func(context.Context, storage.OffsetRange) (T, error) {
	return func(_ context.Context, wanted storage.OffsetRange) (none T, err error) {
		o, other := l.w.nodes[id-1].life, l.w.counterpart(id, r)
		if l.Dead || other == nil || o.Dead || o.ownEpoch == 0 || !l.w.reachable(id, l.n.id) {
			return none, errUnreachable
		}
		return call(other.p, wanted)
	}
}

// comparisonPeers implements scrub.Config.Peers.
func (l *life) comparisonPeers(of scrub.Replica) (peers []scrub.Peer, err error) {
	r := of.(scrubbedReplica).r
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	if info == nil || len(info.Replicas) == 1 {
		return nil, nil
	}
	for _, id := range info.ISR {
		if id != l.n.id {
			peers = append(peers, scrub.Peer{Name: fmt.Sprint("node ", id),
				Fingerprints:   remotely(l, id, r, (*replica.Partition).Fingerprints),
				FingerprintSum: remotely(l, id, r, (*replica.Partition).FingerprintSum)})
		}
	}
	if len(peers) == 0 || r.p.Stopped() {
		return nil, scrub.ErrNotInSync
	}
	return peers, nil
}

// isOutOfSync implements scrub.Config.OutOfSync.
func (l *life) isOutOfSync(r scrub.Replica) bool { return !l.isInISR(r.Name()) }

// sources implements scrub.Config.Sources. A damaged leader gets no response while another replica could take over, so
// that the run shows whether one does.
func (l *life) sources(of scrub.Replica) (sources []scrub.Source) {
	r := of.(scrubbedReplica).r
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	if info == nil {
		return nil
	}
	replaceable := l.n == l.w.damaged && info.Leader == l.n.id && len(info.ISR) > 1
	readFrom := func(id int32) func(*replica.Partition, storage.OffsetRange) (storage.IntactRecords, error) {
		return func(p *replica.Partition, wanted storage.OffsetRange) (storage.IntactRecords, error) {
			if replaceable && len(r.log().Integrity().Unresolved()) > 0 {
				return storage.IntactRecords{}, errUnreachable
			}
			if r.log().Integrity().NeedsRepair() { // even a response without records can make a hole a gap
				l.n.inheritSuperseded(l.w.nodes[id-1], r.tp)
			}
			return p.ReadIntact(info.LeaderEpoch, wanted, 1<<20)
		}
	}
	for _, inSync := range []bool{true, false} {
		for _, id := range info.Replicas {
			if id != l.n.id && slices.Contains(info.ISR, id) == inSync {
				sources = append(sources, scrub.Source{Name: fmt.Sprint("node ", id), InSync: inSync,
					Read: remotely(l, id, r, readFrom(id))})
			}
		}
	}
	return sources
}

// changeLosses implements scrub.Config.ChangeLosses.
func (l *life) changeLosses(ctx context.Context, of scrub.Replica, change scrub.LossChange) error {
	r := of.(scrubbedReplica).r
	op := metadata.ChangeLosses{TopicID: r.p.TopicID(), Partition: r.tp.Partition}
	for _, loss := range change.Remove {
		op.Remove = append(op.Remove, metadata.Loss{Loss: loss})
	}
	var lost storage.OffsetSet
	for _, loss := range change.Add {
		op.Add = append(op.Add, metadata.Loss{Loss: loss})
		lost.Add(loss.OffsetRange)
	}
	if l.Dead {
		return errNoResponse
	}
	l.checkLoss(r, lost)

	err := errNoResponse
	l.Await(ctx, time.Minute, func(resume func()) {
		l.Decide(op, func(_ any, decided error) {
			err = decided
			resume()
		})
	})
	l.awaitCleaning(r) // the scrubber may now give up the offsets
	return err
}
