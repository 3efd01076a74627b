package quorum

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// maxQueuedDiskJobs is the maximum number of queued disk jobs. At the limit, the node drops Raft messages that would
	// add more jobs, and their senders retransmit them.
	maxQueuedDiskJobs = 1024
	// storageRetry is the backoff between attempts to store metadata on a full disk.
	storageRetry = 100 * time.Millisecond
)

// diskQueue runs all I/O on the metadata log in order, one job at a time. In a cluster, jobs run in the background, so
// that a slow disk delays only writes and not heartbeats.
type diskQueue struct {
	queued  []diskJob
	running *runningJob
	// background is set once the node has started in a cluster. Until then, jobs run on the goroutine of the Member's
	// owner.
	background bool
	// closing is closed to abort the wait for free space.
	closing chan struct{}
}

// diskJob is either a write for Raft or other I/O.
type diskJob struct {
	write *raftWrite
	// run performs the I/O of a job that isn't a Raft write. done is then called with run's error, on the owner's
	// goroutine. An error from done is fatal.
	run  func() error
	done func(error) error
}

// runningJob is a job that has been started. Consecutive writes are combined, so that they share an fsync.
type runningJob struct {
	jobs        []diskJob
	startMillis int64
	// run performs the I/O. Only the first call has an effect.
	run      func() error
	finished bool
}

// idle reports whether no job is running or queued.
func (d *diskQueue) idle() bool { return d.running == nil && len(d.queued) == 0 }

// storesVote reports whether a write of a new term or vote is queued or running.
func (d *diskQueue) storesVote() bool {
	isVote := func(j diskJob) bool { return j.write != nil && j.write.isVote }
	running := d.running != nil && slices.ContainsFunc(d.running.jobs, isVote)
	return running || slices.ContainsFunc(d.queued, isVote)
}

// take removes the next job from the queue, together with the writes that can be combined with it.
func (d *diskQueue) take() []diskJob {
	n := 1
	for d.queued[0].write != nil && n < len(d.queued) && d.queued[n].write != nil && d.queued[n].write.snapshot == nil {
		n++
	}
	jobs := slices.Clone(d.queued[:n])
	d.queued = slices.Delete(d.queued, 0, n)
	return jobs
}

// combineWrites returns a single write with the same effect as the jobs' writes.
func combineWrites(jobs []diskJob) logWrite {
	all := logWrite{snapshot: jobs[0].write.snapshot}
	for _, j := range jobs {
		w := j.write
		if w.newState {
			all.newState, all.term, all.vote = true, w.term, w.vote
		}
		if len(w.entries) > 0 {
			kept := len(all.entries)
			for kept > 0 && all.entries[kept-1].GetIndex() >= w.entries[0].GetIndex() {
				kept--
			}
			all.entries = append(all.entries[:kept], w.entries...)
		}
		all.changed, all.durable = max(all.changed, w.changed), all.durable || w.durable
	}
	return all
}

// advanceDisk completes the running job if it has finished, or starts the next one. It reports whether it did either.
func (m *Member) advanceDisk(stop <-chan struct{}) (bool, error) {
	d := &m.disk
	switch {
	case d.running != nil && d.running.finished:
		job := d.running
		d.running = nil
		return true, m.completeDiskJob(job)
	case d.running != nil || len(d.queued) == 0:
		return false, nil
	}
	job := &runningJob{jobs: d.take(), startMillis: m.cfg.NowMillis()}
	d.running = job
	run, needsIO := job.jobs[0].run, true
	if run == nil {
		w := combineWrites(job.jobs)
		w.partitions = m.core.image.NumPartitions()
		run, needsIO = func() error { return m.store(stop, w) }, !w.empty()
		// An empty write needs no I/O. It was queued only so that its Raft responses are sent after the earlier writes.
		if d.background && !needsIO {
			run = func() error { return nil }
		}
	}
	job.run = runOnce(run)
	job.finished = !d.background || !needsIO
	if !job.finished {
		m.cfg.Disk(func() { _ = job.run() }) // completeDiskJob gets the error by calling run again
	}
	return true, nil
}

// runOnce is like sync.OnceValue, except that a second caller waits on a channel instead of a mutex. A goroutine that
// waits on a mutex would keep the fake clock of testing/synctest from advancing.
func runOnce(f func() error) func() error {
	var started atomic.Bool
	var err error
	done := make(chan struct{})
	return func() error {
		if !started.Swap(true) {
			err = f()
			close(done)
		}
		<-done
		return err
	}
}

// DiskJobDone tells the Member that the function last passed to MemberConfig.Disk has returned.
func (m *Member) DiskJobDone() { m.disk.running.finished = true }

func (m *Member) completeDiskJob(job *runningJob) error {
	err := job.run()
	if job.jobs[0].write == nil {
		return job.jobs[0].done(err)
	}
	if err != nil {
		return fmt.Errorf("metadata log: %w", err)
	}
	now := m.cfg.NowMillis()
	for _, j := range job.jobs {
		if j.write.isVote {
			m.peers.voteStored(now, now-job.startMillis)
		}
		out, err := m.core.written(j.write)
		m.emit(out)
		if err != nil {
			return err
		}
	}
	return nil
}

// store writes to the metadata log. If the disk is full it waits for free space, since Raft cannot roll back a write.
// The space reserved for metadata (see metadataSpace) makes that wait rare.
func (m *Member) store(stop <-chan struct{}, w logWrite) error {
	for warned := false; ; warned = true {
		err := m.log.Write(&w)
		if !isOutOfSpace(err) && !isUnavailable(err) {
			return err
		}
		if !warned {
			m.cfg.Logger.Warn("cannot write to the metadata log; waiting until the disk has free space and the files can "+
				"be opened", "error", err)
		}
		select {
		case <-stop:
			return err
		case <-m.disk.closing:
			return err
		case <-time.After(storageRetry):
		}
	}
}

// closeDisk waits for the running job and stores the queued writes.
func (m *Member) closeDisk() {
	d := &m.disk
	close(d.closing)
	if d.running != nil {
		if err := d.running.run(); err != nil {
			return
		}
	}
	if m.stopped {
		return
	}

	for len(d.queued) > 0 {
		// None of these writes was acknowledged, so an error loses nothing.
		if jobs := d.take(); jobs[0].write != nil && m.store(nil, combineWrites(jobs)) != nil {
			return
		}
	}
}

// DiskBusyMillis returns how long the current operation on the metadata log has been running; 0 if there is none.
func (m *Member) DiskBusyMillis() int64 {
	if m.disk.running == nil {
		return 0
	}
	return m.cfg.NowMillis() - m.disk.running.startMillis
}
