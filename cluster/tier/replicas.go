package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// ErrLeaderLacksRecords means that a partition isn't copied, because the remote log would get a gap.
var ErrLeaderLacksRecords = errors.New("the leader lacks records that are not in tiered storage")

// replicaStarts is the pure decision about the records that aren't copied yet and that only some replicas have. There
// are such records if tiering was enabled when the replicas' logs started at different offsets, or if a replica has
// lost its oldest segments.
type replicaStarts struct {
	// lacking are the uncopied offsets below the leader's log.
	lacking storage.OffsetRange
	// unevenUpTo is the offset below which a follower lacks uncopied records that the leader has, or 0.
	unevenUpTo int64
	// holders are the followers that have some of the lacking offsets. successor is the in-sync one that has most, or -1.
	holders   []int32
	successor int32
	// silent are the followers that haven't fetched from this leader. awaited is set if one of them is in sync.
	silent  []int32
	awaited bool
	// first is set before the partition's first upload.
	first bool
}

func compareStarts(remote *metadata.RemoteLog, localStart int64, followers []replica.FollowerStart) replicaStarts {
	next := remote.Next()
	s := replicaStarts{lacking: storage.OffsetRange{Start: next, End: max(next, localStart)}, successor: -1,
		first: remote.End == 0}
	lowest := localStart
	for _, f := range followers {
		switch start := max(f.Offset, next); {
		case f.Offset < 0:
			s.silent, s.awaited = append(s.silent, f.ID), s.awaited || f.InSync
		case start > s.lacking.End:
			s.unevenUpTo = max(s.unevenUpTo, start)
		case start < localStart:
			s.holders = append(s.holders, f.ID)
			if f.InSync && start < lowest {
				s.successor, lowest = f.ID, start
			}
		}
	}
	return s
}

func (s replicaStarts) lacks() bool { return !s.lacking.Empty() }

// hasGap reports whether the leader's log doesn't continue the remote log.
func (s replicaStarts) hasGap() bool { return s.lacks() && !s.first }

// awaitsHolder reports whether an in-sync follower that hasn't fetched yet may have what the leader lacks.
func (s replicaStarts) awaitsHolder() bool { return s.lacks() && s.awaited }

// hold returns whether the partition's replicas must be kept, given whether they are kept now.
func (s replicaStarts) hold(held bool) bool {
	if s.unevenUpTo > 0 || len(s.holders) > 0 {
		return true
	}
	// A hold lasts until the followers that may be its reason have fetched.
	silentMayHold := s.lacks() && len(s.silent) > 0
	return held && (s.awaited || silentMayHold)
}

// haveLastCopies reports whether a replica may still have records of a missing object. missingEnd is the end offset of
// the last such object, or 0.
func haveLastCopies(missingEnd, localStart int64, followers []replica.FollowerStart) bool {
	mayHave := func(f replica.FollowerStart) bool { return f.Offset < missingEnd }
	return missingEnd > 0 && (localStart < missingEnd || slices.ContainsFunc(followers, mayHave))
}

// uncomparedFollowers returns the followers that may have records at the given offsets, if the leader's log starts
// after all of them. Otherwise the leader's last record among them stands for the earlier ones.
func uncomparedFollowers(offsets storage.OffsetRange, localStart int64, followers []replica.FollowerStart) []int32 {
	if offsets.Empty() || localStart < offsets.End {
		return nil
	}
	var ids []int32
	for _, f := range followers {
		if f.Offset < offsets.End { // an unknown start is negative
			ids = append(ids, f.ID)
		}
	}
	return ids
}

// check returns an error unless the leader may upload. Before the first upload, the log starts where the longest
// replica does. Later it must continue at the end of the remote log.
func (s replicaStarts) check() error {
	if !s.lacks() {
		return nil
	}
	mayHaveThem := slices.Concat(s.holders, s.silent)
	if s.first && len(mayHaveThem) == 0 {
		return nil
	}

	advice := "Run kbroker tier check"
	if len(mayHaveThem) > 0 {
		advice = fmt.Sprintf("Brokers %v may have them, and copy them once they are in sync", mayHaveThem)
	}
	return fmt.Errorf("%w: offsets %d to %d. %s", ErrLeaderLacksRecords, s.lacking.Start, s.lacking.End-1, advice)
}

// starts compares the log start offsets of a partition's replicas.
func (up *uploader) starts(p *replica.Partition, v replica.LeaderView) replicaStarts {
	// The remote log is loaded last, so that it includes every segment that a replica has deleted.
	localStart, followers := v.Log.LogStartOffset(), p.FollowerStarts()
	remote := p.RemoteLog()
	if remote == nil {
		remote = v.Remote
	}
	s := compareStarts(remote, localStart, followers)
	if s.lacks() && s.successor < 0 && !s.awaited && isGivenUp(up.node.Image(), p, s.lacking) {
		// The loss is accepted. The next upload records that in the remote log, so it is urgent.
		s = replicaStarts{successor: -1, unevenUpTo: max(s.unevenUpTo, localStart+1)}
	}
	return s
}

// isGivenUp reports whether an operator has acknowledged the loss of offsets that were never copied.
func isGivenUp(img *metadata.Image, p *replica.Partition, offsets storage.OffsetRange) bool {
	var acknowledged storage.OffsetSet
	for _, l := range img.LogLosses(p.TopicID(), p.Name().Partition) {
		if l.Acknowledged {
			acknowledged.Add(l.OffsetRange)
		}
	}
	return acknowledged.Contains(offsets)
}

// checkDamage returns an error if the leader's log has damage, lost or not, among the upload's offsets. If the
// rest were uploaded, the other replicas would delete their intact copies.
func (u *upload) checkDamage() error {
	for _, r := range u.leader.Log.Integrity().Damaged() {
		if r.Start < u.segment.End && r.End > u.base {
			return fmt.Errorf("%w: offsets %d to %d of its log are missing or corrupt. Copying resumes once they are "+
				"repaired, or given up with kbroker cluster scrub --accept-loss %v", ErrLeaderLacksRecords, r.Start, r.End-1,
				u.p.Name())
		}
	}
	return nil
}

// reconcileReplicas protects the records that only some replicas of a partition have. It keeps reassignments from
// removing replicas, and hands the leadership to a follower that has records which this leader lacks.
func (up *uploader) reconcileReplicas(ctx context.Context, p *replica.Partition) (replicaStarts, error) {
	v, ok := p.TieredLeader()
	if !ok {
		return replicaStarts{}, nil
	}
	s, change := up.starts(p, v), changeOf(p, v.LeaderEpoch)
	held := up.node.Image().ReplicasHeld(change.TopicID, change.Partition)
	missingEnd := up.missing.end(up.node.Image(), partitionID{change.TopicID, change.Partition})
	// Until the store is verified, this broker doesn't know which objects are missing.
	unknown := held && !up.identity.verified()
	hold := s.hold(held) || unknown || haveLastCopies(missingEnd, v.Log.LogStartOffset(), p.FollowerStarts())
	if hold != held {
		err := up.do(ctx, metadata.HoldReplicas{RemoteLogChange: change, Hold: hold})
		if err != nil && !errors.Is(err, kerr.UnsupportedVersion) {
			return s, err
		}
	}
	if s.successor >= 0 {
		up.log.Info("handing the leadership to a replica that has older records, so that it copies them to tiered storage",
			"partition", p.Name().String(), "new_leader", s.successor)
		return s, up.do(ctx, metadata.HandOverTieredPartition{RemoteLogChange: change, Leader: s.successor})
	}
	if s.unevenUpTo > v.Log.SegmentBaseOf(v.Log.LogEndOffset()) && !v.Log.Config().Tiering.CopyDisabled {
		p.RollEarly(v.Log, up.cfg.Clock.NowMillis(), 0)
	}
	return s, nil
}

// replicasLoop calls reconcileReplicas without waiting for the next round, when tiering was enabled or a leader lacks
// records. It runs until ctx is done.
func (up *uploader) replicasLoop(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-up.startsChanged:
		case <-retry:
		}
		retry = nil
		up.eachTiered(func(p *replica.Partition) bool {
			s, err := up.reconcileReplicas(ctx, p)
			if s.unevenUpTo > 0 && !up.failedRecently(p) {
				up.startCopier(p)
			}
			if err != nil || s.awaitsHolder() {
				retry = time.After(min(up.interval, retryInterval))
			}
			var rejected *metadata.APIError
			return err == nil || errors.As(err, &rejected)
		})
	}
}

// stalledCopy is a partition whose copying waits for records that its leader lacks.
type stalledCopy struct {
	replicaStarts
	partition *replica.Partition
}

// stalledCopies returns those among the partitions that this broker leads, sorted by name.
func (up *uploader) stalledCopies() (stalled []stalledCopy) {
	up.eachTiered(func(p *replica.Partition) bool {
		if v, ok := p.TieredLeader(); ok {
			// If an in-sync follower may have the records, the leadership is about to move there.
			if s := up.starts(p, v); s.check() != nil && s.successor < 0 && !s.awaited {
				stalled = append(stalled, stalledCopy{s, p})
			}
		}
		return true
	})
	slices.SortFunc(stalled, func(a, b stalledCopy) int {
		return strings.Compare(a.partition.Name().String(), b.partition.Name().String())
	})
	return stalled
}
