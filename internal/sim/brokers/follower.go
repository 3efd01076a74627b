package brokers

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// link is a follower's connection to a leader. It drives a fetcher, as package replication does in a real broker.
type link struct {
	l          *life
	leader     int32
	f          *fetcher.Fetcher
	partitions map[fetcher.Key]*replica.Partition
	syncing    map[fetcher.Key]bool // partitions whose log must be synced before fetching starts
	conn       *clients.Conn        // nil while there is none
	wake       *events.Event
	// busyUntil is when the responses received so far will have arrived completely.
	busyUntil int64
	// arriving handles those responses, the oldest first.
	arriving []func()
}

const (
	// fetchTimeout is how long a follower waits for the start of a response.
	fetchTimeout    = 5 * events.Second
	fetchWaitMillis = 200
	// maxTransferTime is the longest time that a response with records takes over a low-bandwidth link.
	maxTransferTime = 7 * events.Second
)

func (l *life) leaders() []int32 { return slices.Sorted(maps.Keys(l.fetchers)) }

// follow makes a replica fetch from the partition's leader in the metadata, once the broker has registered.
func (l *life) follow(p *replica.Partition) {
	if l.ownEpoch == 0 {
		return
	}
	if at, ok := p.Following(); ok && at.Leader >= 0 && at.Leader != l.n.id && l.fetchers[at.Leader] == nil {
		k := &link{l: l, leader: at.Leader, partitions: map[fetcher.Key]*replica.Partition{}, syncing: map[fetcher.Key]bool{}}
		k.f = fetcher.New(fetcher.Config{
			Self: l.n.id, Leader: at.Leader, MaxWaitMillis: fetchWaitMillis, MinBytes: 1, ResponseMaxBytes: 8192,
			MaxBytes: int32(cmp.Or(l.w.cfg.swarm.fetchBytes, 4096)), BackoffMillis: 100, BrokerEpoch: l.brokerEpoch,
		})
		l.fetchers[at.Leader] = k
		l.Later(l.w.Delay(), "connect", k.connect)
	}
	for _, id := range l.leaders() {
		l.fetchers[id].follow(p)
		l.fetchers[id].pump()
	}
}

// followLater calls follow after the current event, which may be in the middle of a call of the partition or a fetcher.
func (l *life) followLater(p *replica.Partition) { l.Later(0, "follow", func() { l.follow(p) }) }

// unfollow ends the fetches of a partition that was removed.
func (l *life) unfollow(p *replica.Partition) {
	for _, id := range l.leaders() {
		l.fetchers[id].unfollow(p)
		l.fetchers[id].pump()
	}
}

func (k *link) connect() {
	w, id := k.l.w, k.l.n.id
	if w.reachable(id, k.leader) && w.reachable(k.leader, id) {
		k.conn = k.l.dial(k.leader, 0)
	}
	if k.conn == nil {
		k.lost()
		return
	}
	k.f.Connect()
	k.pump()
}

// lost closes the connection and reconnects later.
func (k *link) lost() {
	if k.conn != nil {
		k.conn.Cut()
		k.conn = nil
	}
	at := k.f.Disconnect(k.l.Millis())
	k.l.Later(k.l.Virtual(max(1, at-k.l.Millis())), "connect", k.connect)
}

// pump sends the requests that are due.
func (k *link) pump() {
	for c := k.conn; c != nil && !k.l.Dead; {
		req, wakeAt := k.f.Next(k.l.Millis())
		if req == nil {
			k.l.w.Cancel(k.wake)
			if wakeAt > 0 {
				k.wake = k.l.Later(k.l.Virtual(max(1, wakeAt-k.l.Millis())), "fetch again", k.pump)
			}
			return
		}
		c.Send(req, fetchTimeout, func(body []byte, err error) {
			k.receive(body, func() {
				if k.conn == c && (err != nil || !k.onResponse(body)) {
					k.lost()
				}
			})
		})
	}
}

// receive calls f once a response has been transferred and the disk is ready for its records.
func (k *link) receive(body []byte, f func()) {
	l, w := k.l, k.l.w
	if w.Now < l.n.narrowUntil && hasRecords(body) {
		k.busyUntil = max(k.busyUntil, w.Now+w.Rand.Int64N(maxTransferTime))
	}
	k.arriving = append(k.arriving, f)
	if k.busyUntil < w.Now {
		k.deliverOldest()
		return
	}
	l.Later(k.busyUntil-w.Now, "transferred", k.deliverOldest)
}

// deliverOldest keeps the responses in order, even if a pause has delayed the end of an earlier transfer.
func (k *link) deliverOldest() {
	f := k.arriving[0]
	k.arriving = k.arriving[1:]
	k.l.onDisk(f)
}

func hasRecords(body []byte) bool {
	const largestWithoutRecords = 100
	return len(body) > largestWithoutRecords
}

// follow adds a partition to the link's fetcher if the link connects to the partition's leader, and removes it
// otherwise.
func (k *link) follow(p *replica.Partition) {
	key := fetcher.KeyOf(p.TopicID(), p.Name().Partition)
	at, ok := p.Following()
	ok = ok && at.Leader == k.leader
	if ok && at.Unsynced && k.l.syncsFollowers() && !k.f.Follows(key, at.LeaderEpoch) {
		k.syncFirst(key, p)
		ok = false
	}
	switch {
	case ok:
		k.partitions[key] = p
		k.f.Follow(p, at, false)
	case k.partitions[key] == p:
		k.unfollow(p)
	}
}

func (k *link) unfollow(p *replica.Partition) {
	key := fetcher.KeyOf(p.TopicID(), p.Name().Partition)
	delete(k.partitions, key)
	k.f.Unfollow(key)
}

// syncFirst syncs a follower's log, and then calls follow again. The log must be synced first, because a fetch from the
// log end offset acknowledges all records below that offset.
func (k *link) syncFirst(key fetcher.Key, p *replica.Partition) {
	if k.syncing[key] {
		return
	}
	k.syncing[key] = true
	k.l.syncFollower(p, func(err error) {
		again := func() {
			delete(k.syncing, key)
			k.follow(p)
			k.pump()
		}
		if err == nil {
			again()
			return
		}
		k.l.Later(replica.SyncRetryMillis*events.Millisecond, "sync again", again)
	})
}

// syncsFollowers reports whether a follower syncs its log before it acknowledges records.
func (l *life) syncsFollowers() bool { return l.w.fsync && !l.w.cfg.Faulty.AckBeforeFollowerSync }

// syncFollower syncs a follower's log at a later time.
func (l *life) syncFollower(p *replica.Partition, done func(error)) {
	l.afterSync("follower sync", func() { done(p.SyncFollower()) })
}

// onResponse applies the leader's response. It returns false if the response is malformed.
func (k *link) onResponse(body []byte) bool {
	work, err := k.f.HandleResponse(k.l.Millis(), body, nil)
	if err != nil {
		k.l.w.Broken("Replication", "node %d can't make sense of node %d's answer: %v", k.l.n.id, k.leader, err)
		return false
	}
	for i := range work {
		k.do(&work[i])
	}
	for _, r := range k.l.sorted() {
		k.l.checkReplica(r)
	}
	k.pump()
	return true
}

// do performs work from a response. A slow truncation completes in the background.
func (k *link) do(w *fetcher.Work) {
	p := k.partitions[w.Key()]
	if p == nil {
		return
	}
	l, d := k.l, &k.l.n.disk
	if !w.Truncates() || p.Name() != d.slowLog {
		k.apply(w, p)
		return
	}
	d.truncatesUntil = l.w.Now + truncationTime
	if l.w.cfg.Faulty.BlockingTruncation {
		k.busyUntil = max(k.busyUntil, d.truncatesUntil)
	}
	l.Later(truncationTime, "truncated", func() {
		k.apply(w, p)
		k.pump()
	})
}

// apply applies work to its partition, syncs the log if necessary, and reports the result to the fetcher.
func (k *link) apply(w *fetcher.Work, p *replica.Partition) {
	end := p.LogEndOffset()
	if _, diverges := w.Diverging(); diverges {
		k.l.forgetGapBelowHighWatermark(p.Name())
	}
	if w.CorruptEpoch() {
		k.l.forgetFutureEpochBelowHighWatermark(p.Name())
	}
	at, follows := p.Following()
	checkCommitted, checkResigned := k.l.watchCommitted(p), k.l.watchElectable(p)
	checkTruncation := k.l.watchTruncation(p, w.CorruptEpoch())
	err := w.Apply(p)
	checkCommitted()
	checkResigned()
	checkTruncation()
	if discard, ok := w.FollowUp(err); ok {
		k.do(&discard)
		return
	}
	if follows && at.Leader != k.leader && p.LogEndOffset() != end {
		k.l.w.Broken("Fencing", "%v: node %d follows node %d, but a response of node %d moves its end from %d to %d",
			p.Name(), k.l.n.id, at.Leader, k.leader, end, p.LogEndOffset())
	}
	k.l.w.trackRestart(p, end)
	if start, restarts := w.StartAt(); restarts && k.l.Dead {
		k.l.w.trackInterruptedRestart(p.Name(), start)
	}
	if r := k.l.replicas[p.Name()]; r != nil && r.p == p {
		k.trackWork(r, w, end, err)
	}
	if w.Outdated() && err == nil {
		k.checkRestartedCopy(p.Name())
	}
	if err != nil || !w.Moves() || !k.l.syncsFollowers() {
		k.report(w, p, err)
		return
	}
	done := w.Done()
	k.l.syncFollower(p, func(err error) {
		k.report(&done, p, err)
		k.pump()
	})
}

// trackWork records what applied work has done to a replica that ended at the given offset.
func (k *link) trackWork(r *hostedReplica, w *fetcher.Work, endBefore int64, err error) {
	l, end := k.l, r.p.LogEndOffset()
	r.inherited = r.p.HighWatermark()
	if w.MissedMarker() && err == nil && k.maySeemToMissMarker(r, endBefore) {
		r.highWatermark, r.wonWith, r.copiedCleaned = 0, 0, 0
	}
	if _, diverges := w.Diverging(); diverges && k.mayLackEpochAt(r, end) {
		r.highWatermark, r.wonWith = min(r.highWatermark, end), min(r.wonWith, end)
	}
	if r.wonWith <= l.w.Expired[r.tp] {
		r.wonWith = 0 // those records are deleted
	}
	if w.Truncates() || end < endBefore {
		l.w.Note("node %d truncates %v from %d to %d: %v", l.n.id, r.tp, endBefore, end, err)
		r.truncations++
		if r.log() != nil && r.log().LogStartOffset() == end {
			delete(l.n.supersededUpTo, r.tp)
		}
		l.w.failSoon(l)
		r.producersChecked = 0
		l.w.checkEligibleReplicas(r.tp)
		l.checkEpochs(r)
	} else if err == nil {
		l.n.agreed[r.tp] = r.epoch
		l.checkCaughtUp(r)
		l.outdateCopy(r)
		l.w.countStaleTransaction(r, endBefore)
	}
}

func (k *link) report(w *fetcher.Work, p *replica.Partition, err error) {
	at, following := p.Following()
	_ = k.f.Report(k.l.Millis(), w, at, following, err) // the fetcher tries again
}
