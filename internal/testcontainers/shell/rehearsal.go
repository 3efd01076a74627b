package shell

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// rehearsalTimeout ends the rehearsal of a script that waits without sleeping.
const rehearsalTimeout = time.Second

// rehearsal is the state of Shell.Rehearse. Its methods do nothing if it is nil.
type rehearsal struct {
	waited, hasAwaited atomic.Bool
	// awaited has the paths of the files that the script has looked for in vain.
	awaited sync.Map
}

// Outcome is the result of a rehearsal.
type Outcome struct {
	// Problem is the first thing that was unsupported, or nil.
	Problem error
	// Waited is set if the rehearsal skipped a wait. A real run may have found more files after it.
	Waited bool
	// Finished is set if the command ran to its end, with all the files that it waits for.
	Finished bool
}

// Rehearse runs the command without waiting, to learn what it needs. A sleep leaves the loop that it is in, and the
// rehearsal ends at a script that has yet to arrive. The shell's files must be a copy.
func (s *Shell) Rehearse(ctx context.Context, p Process) Outcome {
	ctx, cancel := context.WithTimeout(ctx, rehearsalTimeout)
	defer cancel()
	r := new(rehearsal)
	s.rehearsal = r
	p.Stdout, p.Stderr = io.Discard, io.Discard

	ended := make(chan struct{})
	go func() {
		_, _ = s.Run(ctx, p) // a background job may have a problem later
		s.background.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done(): // the script may be in a step that can't be interrupted
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	lacksFile := r.waited.Load() && r.hasAwaited.Load()
	return Outcome{Problem: s.problem, Waited: r.waited.Load(), Finished: ctx.Err() == nil && !lacksFile}
}

func (r *rehearsal) noteAwaited(file string) {
	if r != nil {
		r.awaited.Store(file, true)
		r.hasAwaited.Store(true)
	}
}

// noteMissing calls stop if the script needs a file that it has waited for.
func (r *rehearsal) noteMissing(file string, stop func()) {
	if r == nil {
		return
	}
	if _, isAwaited := r.awaited.Load(file); isAwaited && r.waited.Load() {
		stop()
	}
}
