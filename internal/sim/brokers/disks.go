package brokers

import (
	"path"
	"strings"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// disk holds the timing of a node's disk, in µs. The file system itself is synchronous, so the simulation instead
// delays the work that would wait for the disk.
type disk struct {
	// fsyncTime is added to every fsync until slowUntil.
	fsyncTime, slowUntil int64
	// No operation completes between hangsFrom and hangsUntil.
	hangsFrom, hangsUntil int64
	// Truncating the log of slowLog takes truncationTime. truncatesUntil is when the last such truncation completes.
	slowLog        storage.TopicPartition
	truncatesUntil int64
}

func (d *disk) fsyncDelay(now int64) int64 {
	if now < d.slowUntil {
		return d.fsyncTime
	}
	return 0
}

func (w *world) slowDisk(n *node, fsyncTime, duration int64) {
	w.stats.SlowDisks++
	n.disk.fsyncTime, n.disk.slowUntil = fsyncTime, w.Now+duration
}

func (w *world) hangDisk(n *node, duration int64) {
	if n.broken == hanging {
		return
	}
	w.stats.HangingDisks++
	if n.disk.hangsUntil <= w.Now {
		n.disk.hangsFrom = w.Now
	}
	n.disk.hangsUntil = w.Now + duration
}

// onDisk calls f immediately or, if the disk is hanging, once it has recovered. Callbacks run in the order of the
// calls.
func (l *life) onDisk(f func()) {
	if len(l.blocked) == 0 && l.n.disk.hangsUntil <= l.w.Now {
		f()
		return
	}
	l.blocked = append(l.blocked, f)
}

// watchDisk replaces the node's disk stall detection. It also runs the blocked work once a hanging disk has recovered.
func (l *life) watchDisk() {
	l.Later(l.Virtual(250), "disk", l.watchDisk)
	d, now := &l.n.disk, l.w.Now
	for d.hangsUntil <= now && len(l.blocked) > 0 && !l.Dead {
		f := l.blocked[0]
		l.blocked = l.blocked[1:]
		f()
	}
	stalled := now < d.hangsUntil && now-d.hangsFrom >= quorum.StallMillis(l.w.static)*events.Millisecond
	if l.Dead || stalled == l.stalled || l.w.cfg.Faulty.IgnoreStalls {
		return
	}
	l.stalled = stalled
	l.member.life.SetStalled(l.member.now(), stalled)
	l.member.q.SetDiskStalled(stalled)
	l.turn()
}

// onDirFailure ends the process, as the failure of a node's only directory does. A full disk can cause that, if the
// unsynced records turn out to be corrupt. On a disk without damage, it must not happen.
func (l *life) onDirFailure(string, error) {
	if l.n != l.w.damaged || l.Dead {
		return
	}
	l.Later(0, "directory failure", func() {
		l.Die(false)
		l.onExit()
	})
}

// runDiskJob implements quorum.MemberConfig.Disk.
func (l *life) runDiskJob(job func()) {
	w := l.w
	if w.cfg.Faulty.BlockingMetadataIO && l.n.disk.hangsUntil > w.Now {
		l.Pause(l.n.disk.hangsUntil)
	}
	l.Later(w.Between(10, min(w.syncTime, 20*events.Millisecond)), "metadata I/O", func() {
		l.onDisk(func() {
			before := l.fsyncs
			job()
			took := int64(l.fsyncs-before) * l.n.disk.fsyncDelay(w.Now)
			if w.cfg.Faulty.BlockingMetadataIO && took > 0 {
				l.Pause(w.Now + took)
			}
			l.Later(took, "metadata I/O done", func() {
				l.member.q.DiskJobDone()
				l.turn()
			})
		})
	})
}

// afterSync calls f after the time that an fsync of a partition takes.
func (l *life) afterSync(what string, f func()) {
	l.Later(l.w.Between(100, l.w.syncTime)+l.n.disk.fsyncDelay(l.w.Now), what, func() { l.onDisk(f) })
}

// diskBoundSocket delays the requests for a broker while its disk hangs, because the broker's real handlers would be
// blocked.
type diskBoundSocket struct {
	clients.Socket
	l *life
}

func (s diskBoundSocket) Receive(frame []byte) { s.l.onDisk(func() { s.Socket.Receive(frame) }) }
func (s diskBoundSocket) HangUp()              { s.l.onDisk(s.Socket.HangUp) }

// countingFS counts the fsyncs of the metadata log.
type countingFS struct {
	*vfs.Mem
	fsyncs *int
}

func (c countingFS) SyncDir(name string) error {
	*c.fsyncs++
	return c.Mem.SyncDir(name)
}

func (c countingFS) Open(name string, flag int) (vfs.File, error) {
	f, err := c.Mem.Open(name, flag)
	counted := path.Ext(name) == ".log" || strings.Contains(name, quorum.QuorumStateFile)
	if err != nil || !counted {
		return f, err
	}
	return countingFile{f, c.fsyncs}, nil
}

type countingFile struct {
	vfs.File
	fsyncs *int
}

func (c countingFile) Sync() error {
	*c.fsyncs++
	return c.File.Sync()
}
