package replication

import (
	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/replica"
)

// truncateInBackground truncates a follower's log while the leader's other partitions continue. The partition is not
// fetched until the result is reported.
func (f *leaderFetcher) truncateInBackground(w fetcher.Work, p *replica.Partition) {
	r := f.r
	if end, ok := w.Diverging(); ok {
		r.cfg.Log.Info("truncating follower log to match the leader", "partition", p.Name().String(), "leader", f.leader,
			"epoch", end.Epoch, "end", end.EndOffset)
	}
	if offset, ok := w.StartAt(); ok {
		r.cfg.Log.Info("follower offset is out of the leader's range; resetting the log", "partition", p.Name().String(),
			"leader", f.leader, "offset", offset)
	}
	r.mu.Lock()
	r.truncating[w.Key()] = nil
	r.mu.Unlock()
	r.running.Go(func() {
		r.syncs <- struct{}{}
		err := w.Apply(p)
		if err == nil && r.cfg.Fsync {
			err = p.SyncFollower()
		}
		<-r.syncs
		r.truncated(w.Key())
		f.done(&w, p, err)
		f.send()
	})
}

// awaitsTruncation reports whether a partition's log is being truncated, and if so has it queued again afterwards. It
// must not be followed afresh meanwhile: the truncation could remove records that were fetched after it.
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
