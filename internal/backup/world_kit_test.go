package backup

import (
	"fmt"
	"iter"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// world is a cluster, a store, and commands that advance one request at a time.
type world struct {
	*testCluster
	store      *objectstore.Memory
	tiered     *tieredStore
	chunkBytes int
	ids        int
}

func newWorld(t testing.TB) *world {
	w := &world{testCluster: newTestCluster(t), chunkBytes: 256}
	w.store = &objectstore.Memory{Now: w.now}
	w.tiered = &tieredStore{uploaded: map[*testTopic][]metadata.RemoteSegment{}}
	return w
}

func (w *world) environment() environment {
	return environment{clock: w.now, sequential: true, newID: func() string {
		w.ids++
		return fmt.Sprint(w.ids)
	}}
}

// process is a running backup command.
type process struct {
	// next is the request that it is about to send; it is empty once the command has exited.
	next string
	// fault is applied to that request.
	fault   storetest.Fault
	started int64
	options TakeOptions
	taken   Taken
	err     error

	resume func() (string, bool)
	// kill ends the command without letting it send another request.
	kill func()
}

func (w *world) startBackup(o TakeOptions) *process {
	p := &process{started: w.millis, options: o}
	p.resume, p.kill = iter.Pull(func(yield func(string) bool) {
		killed := false
		before := func(request string) storetest.Fault {
			killed = killed || !yield(request)
			if killed {
				return storetest.Fail
			}
			fault := p.fault
			p.fault = storetest.None
			return fault
		}
		o.From = testSource{w.testCluster, func(request string) bool { return before(request) == storetest.None }}
		o.To = storetest.Faulty{Store: w.store, Before: func(c storetest.Call) storetest.Fault { return before(c.String()) }}
		o.env, o.chunkBytes = w.environment(), w.chunkBytes
		p.taken, p.err = Take(w.t.Context(), o)
	})
	w.t.Cleanup(p.kill)
	p.step()
	return p
}

// step lets the process send one request.
func (p *process) step() { p.next, _ = p.resume() }

func (p *process) finish() *process {
	for p.next != "" {
		p.step()
	}
	return p
}

// restoredWorld is the result of a restore.
type restoredWorld struct {
	Restored
	fs    *vfs.Mem
	image *metadata.Image
	logs  map[string]restoredLog
}

func (w *world) restore(request RestoreRequest) (result restoredWorld, err error) {
	o := RestoreOptions{RestoreRequest: request}
	result.fs = vfs.NewMem(vfs.MemOptions{})
	o.From, o.FS, o.DataDirs, o.MetadataDir = w.store, result.fs, []string{"/data"}, "/data"
	o.Logger, o.env = slog.New(slog.DiscardHandler), w.environment()
	if o.Static == nil {
		o.Static = w.static
	}
	r := &restorer{RestoreOptions: o}
	if result.Restored, err = r.restore(w.t.Context()); err != nil {
		return result, err
	}
	result.image = r.image
	if result.NodeID == 1 {
		result.logs = readRestored(w.t, result.fs, "/data", r.image)
	}
	return result, nil
}
