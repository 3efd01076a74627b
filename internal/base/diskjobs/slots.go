package diskjobs

import "sync"

// SlotsPerDisk is how many jobs Slots runs at a time. Each one blocks a thread, and a job that takes no slot may find
// that many ahead of it at the disk.
const SlotsPerDisk = 64

// Slots limits the concurrent jobs of one disk. The zero value is ready for concurrent use.
type Slots struct {
	mu      sync.Mutex
	taken   int
	waiting backlog // one job for each blocked caller of Do
}

// Do runs a job once a slot is free, in the order of the calls, and returns when it has ended. The job may run on
// another goroutine. The caller must hold no slot, and no lock that a job may need.
func (s *Slots) Do(job func()) {
	s.mu.Lock()
	if s.taken == SlotsPerDisk {
		done := make(chan struct{})
		s.waiting.push(func() {
			job()
			close(done)
		})
		s.mu.Unlock()
		<-done
		return
	}
	s.taken++
	s.mu.Unlock()

	job()
	if next := s.nextOrRelease(); next != nil {
		go s.work(next)
	}
}

// work uses one slot until no job waits. Passing the slot to a waiting caller instead would give each job its own
// goroutine, which the runtime doesn't notice (see the package comment).
func (s *Slots) work(job func()) {
	for ; job != nil; job = s.nextOrRelease() {
		job()
	}
}

// nextOrRelease returns the oldest waiting job. If there is none, it releases the caller's slot and returns nil.
func (s *Slots) nextOrRelease() func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	job := s.waiting.pop()
	if job == nil {
		s.taken--
	}
	return job
}
