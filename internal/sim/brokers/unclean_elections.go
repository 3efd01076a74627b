package brokers

import (
	"math"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file has Config.UncleanElections: the only in-sync replica of a partition goes away, and an operator elects
// another one and moves the partition. Consumers lose records, but no broker may delete their last copy.

// lossy is that partition. It has two replicas, and min.insync.replicas=1. The simulation writes it like the table.
var lossy = storage.TopicPartition{Topic: "lossy"}

// strandLeader cuts the replicas of the lossy partition off from each other, so that one commits records alone.
func (w *world) strandLeader(l *life) {
	info := l.img.Partition(lossy.Topic, lossy.Partition)
	if info == nil || info.Leader < 0 || w.Now < w.strandedUntil {
		return
	}
	until := w.Now + 5*events.Second
	w.strandedUntil = until
	for _, id := range info.Replicas {
		w.cut[[2]int32{id, info.Leader}] = until
	}

	var await func()
	await = func() {
		switch info := w.latestImage().Partition(lossy.Topic, lossy.Partition); {
		case w.Now > until:
		case info == nil || len(info.ISR) != 1:
			w.After(200*events.Millisecond, "await the ISR", await)
		default:
			w.After(until-w.Now, "take the leader away", func() {
				w.takeAway(w.nodes[info.ISR[0]-1], 8*events.Second+w.Between(0, 4*events.Second))
			})
		}
	}
	await()
}

// takeAway kills or isolates a node for so many µs.
func (w *world) takeAway(n *node, away int64) {
	l := n.life
	if l == nil || w.Healing {
		return
	}
	w.strandedUntil = w.Now + away
	if w.Chance(0.5) {
		w.isolate(n, w.Now+away)
		return
	}
	n.away = away
	l.Do(func() { l.Die(false) })
}

// rescueLossy is the operator, who elects a leader for the lossy partition, and then moves it to brokers that are up.
func (w *world) rescueLossy() {
	if w.Healing {
		return
	}
	w.After(500*events.Millisecond, "rescue", w.rescueLossy)
	l := w.controller()
	if l == nil || l.img.Topic(lossy.Topic) == nil {
		return
	}

	info := l.img.Partition(lossy.Topic, lossy.Partition)
	if info.Leader < 0 {
		w.stats.UncleanElections++
		w.elect(metadata.UncleanElection, lossy)
		return
	}

	var active []int32
	for _, b := range l.img.Brokers() {
		if b.Active() {
			active = append(active, b.ID)
		}
	}
	hasAbsentReplica := slices.ContainsFunc(info.Replicas, func(id int32) bool { return !slices.Contains(active, id) })
	wasElected := l.img.UncleanEpoch(l.img.Topic(lossy.Topic).ID, lossy.Partition) >= 0
	if wasElected && hasAbsentReplica && len(active) >= 2 && len(info.Removing) == 0 {
		l.Do(func() { w.reassignTo(l, lossy, active[:2]) })
	}
}

// trackLossy remembers the records that a leader of the lossy partition has committed. An offset may have several.
func (l *life) trackLossy(r *hostedReplica) {
	if r.p.Serving() != nil {
		r.highWatermark = 0 // a follower may truncate
		return
	}
	highWatermark := r.p.HighWatermark()
	l.w.lossyRecords = append(l.w.lossyRecords, l.w.contents(l, r, r.highWatermark, highWatermark)...)
	r.highWatermark = highWatermark
}

// finalLastCopies checks that each committed record of the lossy partition is in a replica or in a stray directory.
func (w *world) finalLastCopies() {
	stored := map[record]bool{}
	for _, n := range w.nodes {
		for _, found := range n.lossyRecordsOnDisk() {
			stored[found] = true
		}
	}
	for _, committed := range w.lossyRecords {
		if !stored[committed] {
			w.Broken("Evidence", "the last copy of %v in %v was deleted", committed, lossy)
			return
		}
	}
}

func (n *node) lossyRecordsOnDisk() (records []record) {
	disk := diskDamage{n.w, n}
	entries, err := n.fs.ReadDir(dataDir)
	disk.check(err)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), lossy.String()) || strings.HasSuffix(e.Name(), "-delete") {
			continue
		}
		if isMoved := strings.HasSuffix(e.Name(), "-stray") && !strings.Contains(e.Name(), "truncated"); isMoved {
			n.w.stats.KeptReplicas++
			if n.w.cfg.Faulty.DeleteMovedReplicas {
				continue
			}
		}
		for _, name := range disk.segments(path.Join(dataDir, e.Name())) {
			b, err := vfs.ReadFile(n.fs, name, math.MaxInt32)
			disk.check(err)
			found, _, _ := parseRecords(b) // a crash may have left a torn batch at the end
			records = append(records, found...)
		}
	}
	return records
}
