package replica

import "github.com/kbroker/kbroker/storage"

// startReplay replays the log's partly lost segments in the background, unless that is running or has nothing to do.
// read_committed consumers need the result (storage.Log.AbortedTxnsPending), and are woken when it ends.
func (p *Partition) startReplay(l *storage.Log) {
	if p.Stopped() || !l.ReplayDue() || !p.replaying.CompareAndSwap(false, true) {
		return
	}
	p.host.Background(func() {
		l.ReplaySurvivingTxns(p.Stopped)
		p.replaying.Store(false) // first, so that a woken reader can start the next replay
		p.WakeAll()
	})
}

// awaitsReplay reports whether a read must wait for a replay, which it then starts. It waits as for tiered storage.
func (p *Partition) awaitsReplay(l *storage.Log, r *ReadRequest) bool {
	wantsRecords := r.MaxBytes > 0 || r.AtLeastOne
	if r.Isolation != ReadCommitted || !wantsRecords || !l.AbortedTxnsPending(r.Offset) {
		return false
	}
	p.startReplay(l)
	return true
}
