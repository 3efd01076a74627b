package replication

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/replica"
)

// truncateInBackground truncates a follower's log while the leader's other partitions continue. The partition is not
// fetched until the result is reported.
func (f *leaderFetcher) truncateInBackground(ctx context.Context, w fetcher.Work, p *replica.Partition) {
	r := f.r
	r.mu.Lock()
	r.truncating[w.Key()] = nil
	r.mu.Unlock()
	r.running.Go(func() {
		err := w.Prepare(ctx, p)
		if err == nil {
			err = f.truncate(&w, p)
		}
		r.truncated(w.Key())
		f.report(&w, p, err)
		f.send()
	})
}

func (f *leaderFetcher) truncate(w *fetcher.Work, p *replica.Partition) error {
	r := f.r
	if !p.Resigning() { // otherwise this is a retry
		logTruncation(r.cfg.Log.With("partition", p.Name().String(), "leader", f.leader), w)
	}
	r.truncations <- struct{}{}
	defer func() { <-r.truncations }()
	if err := w.Apply(p); err != nil || !r.cfg.Fsync {
		return err
	}
	return p.SyncFollower()
}

func logTruncation(log *slog.Logger, w *fetcher.Work) {
	if end, ok := w.Diverging(); ok {
		log.Info("truncating follower log to match the leader", "epoch", end.Epoch, "end", end.EndOffset)
	}
	if w.Rewinds() {
		log.Info("the mirror's leader has truncated its log or begun a new copy; making the follower's log match")
	}
	if w.CorruptEpoch() {
		log.Error("the log has a leader epoch that the partition has never had; fetching its records again")
	}
	if w.Outdated() {
		log.Info("the log ends before tombstones or transaction markers that compaction has removed; copying it again")
	}
	if w.MissedMarker() {
		log.Info("the log has an open transaction whose marker compaction has removed; copying it again")
	}
	if offset, ok := w.RemoteEnd(); ok {
		log.Info("discarding the follower's local log and resuming replication from the remote log end offset",
			"offset", offset)
	} else if offset, ok := w.StartAt(); ok {
		log.Info("follower's fetch offset is out of range on the leader; discarding the local log and resuming from "+
			"a new offset", "offset", offset)
	}
}

// awaitsTruncation reports whether a partition's log is being truncated, and if so arranges for it to be queued again
// afterwards. Fetching must not restart in the meantime, because the truncation could remove the newly fetched records.
func (r *Replicator) awaitsTruncation(key fetcher.Key, p *replica.Partition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, truncating := r.truncating[key]
	if truncating {
		r.truncating[key] = p
	}
	return truncating
}

func (r *Replicator) truncated(key fetcher.Key) {
	r.mu.Lock()
	waiting := r.truncating[key]
	delete(r.truncating, key)
	r.mu.Unlock()
	if waiting != nil {
		r.Follow(waiting)
	}
}
