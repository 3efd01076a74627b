package control

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/registry"
)

const (
	// maxSnapshots is the maximum number of named snapshots.
	maxSnapshots = 100
	// maxSnapshotBytes limits the total size of the named snapshots, which are kept in memory.
	maxSnapshotBytes = 256 << 20
	// snapshotMedia is the media type of a snapshot file.
	snapshotMedia = "application/x-tar"
)

// snapshots holds the named snapshots. The zero value is ready to use.
type snapshots struct {
	mu     sync.Mutex
	byName map[string]*snapshot
}

type snapshot struct {
	file  []byte
	taken time.Time
}

func (c *Control) snapshotRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/snapshots", "Lists the snapshots.", c.listSnapshots),
		rest.Upload("PUT", "/snapshots/{name}",
			"Takes a snapshot of all data. If the request has a body, the body is stored as the snapshot instead.",
			snapshotMedia, c.uploadLimit, c.putSnapshot),
		rest.Stream("GET", "/snapshots/{name}", "Returns a snapshot as a file, for kbroker --restore.",
			snapshotMedia, c.sendSnapshot),
		rest.Call("DELETE", "/snapshots/{name}", "Deletes a snapshot.", c.deleteSnapshot),
		rest.Call("POST", "/snapshots/{name}/restore",
			"Replaces all data with a snapshot. Clients stay connected.", c.restoreSnapshot),
	}
}

// SnapshotName identifies a snapshot.
type SnapshotName struct {
	Name string `json:"name" jsonschema:"the snapshot's name"`
}

// SnapshotInfo describes a snapshot.
type SnapshotInfo struct {
	Name    string        `json:"name"`
	Bytes   int           `json:"bytes"`
	Taken   time.Time     `json:"taken"`
	Millis  float64       `json:"millis,omitempty" jsonschema:"the same as tookMillis"`
	Took    time.Duration `json:"took,omitempty" jsonschema:"how long this call took"`
	Awaited []Group       `json:"awaited,omitempty" jsonschema:"the groups that were waited for"`
}

// listSnapshots lists the snapshots by name.
func (c *Control) listSnapshots(context.Context, rest.Nothing) ([]SnapshotInfo, error) {
	c.snapshots.mu.Lock()
	defer c.snapshots.mu.Unlock()
	all := []SnapshotInfo{}
	for _, name := range slices.Sorted(maps.Keys(c.snapshots.byName)) {
		s := c.snapshots.byName[name]
		all = append(all, SnapshotInfo{Name: name, Bytes: len(s.file), Taken: s.taken})
	}
	return all, nil
}

// takeSnapshot stores a snapshot of all data under a name. It replaces an earlier snapshot with that name.
func (c *Control) takeSnapshot(ctx context.Context, r SnapshotName) (SnapshotInfo, error) {
	started := time.Now()
	file, err := c.cfg.States.Snapshot(ctx)
	if err != nil {
		return SnapshotInfo{}, err
	}
	return c.storeSnapshot(r.Name, file, started)
}

func (c *Control) storeSnapshot(name string, file []byte, started time.Time) (SnapshotInfo, error) {
	s := &c.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	number, bytes := 1, len(file)
	for other, kept := range s.byName {
		if other != name {
			number, bytes = number+1, bytes+len(kept.file)
		}
	}
	if number > maxSnapshots || bytes > maxSnapshotBytes {
		p := &rest.Problem{Status: http.StatusInsufficientStorage, Allowed: slices.Sorted(maps.Keys(s.byName))}
		p.Text = fmt.Sprintf("%d snapshots with %d bytes would exceed the limit of %d snapshots or %d bytes. Delete unused snapshots",
			number, bytes, maxSnapshots, maxSnapshotBytes)
		return SnapshotInfo{}, p
	}
	if s.byName == nil {
		s.byName = map[string]*snapshot{}
	}
	s.byName[name] = &snapshot{file, started}
	info := SnapshotInfo{Name: name, Bytes: len(file), Taken: started}
	info.Took, info.Millis = since(started)
	return info, nil
}

// since returns the time since a call started, both as a duration and in milliseconds.
func since(started time.Time) (took time.Duration, millis float64) {
	took = time.Since(started).Round(time.Microsecond)
	return took, float64(took.Microseconds()) / 1000
}

// putSnapshot takes a snapshot, or stores the uploaded file as one.
func (c *Control) putSnapshot(ctx context.Context, in SnapshotName, file []byte) (SnapshotInfo, error) {
	if len(file) == 0 {
		return c.takeSnapshot(ctx, in)
	}
	started := time.Now()
	if err := c.cfg.States.CheckSnapshot(file); err != nil {
		return SnapshotInfo{}, rest.BadRequest("%v", err)
	}
	file, err := c.cfg.States.DetachLinks(file)
	if err != nil {
		return SnapshotInfo{}, err
	}
	return c.storeSnapshot(in.Name, file, started)
}

func (c *Control) sendSnapshot(w http.ResponseWriter, _ *http.Request, in SnapshotName) error {
	s, err := c.snapshot(in.Name)
	if err != nil {
		return err
	}
	file, err := c.cfg.States.DetachLinks(s.file)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", snapshotMedia)
	_, _ = w.Write(file)
	return nil
}

// snapshot returns the snapshot with the given name.
func (c *Control) snapshot(name string) (*snapshot, error) {
	c.snapshots.mu.Lock()
	defer c.snapshots.mu.Unlock()
	if s := c.snapshots.byName[name]; s != nil {
		return s, nil
	}
	return nil, rest.NotFound("snapshot "+name, slices.Sorted(maps.Keys(c.snapshots.byName)))
}

// deleteSnapshot deletes a snapshot, if it exists.
func (c *Control) deleteSnapshot(_ context.Context, r SnapshotName) (rest.Nothing, error) {
	c.snapshots.mu.Lock()
	defer c.snapshots.mu.Unlock()
	delete(c.snapshots.byName, r.Name)
	return rest.Nothing{}, nil
}

// RestoreRequest specifies a snapshot, and the groups to wait for once it is restored.
type RestoreRequest struct {
	SnapshotName
	Comeback
}

// restoreSnapshot replaces all data with a named snapshot.
func (c *Control) restoreSnapshot(ctx context.Context, r RestoreRequest) (SnapshotInfo, error) {
	started := time.Now()
	s, err := c.snapshot(r.Name)
	if err != nil {
		return SnapshotInfo{}, err
	}
	info := SnapshotInfo{Name: r.Name, Bytes: len(s.file), Taken: s.taken}
	if info.Awaited, err = c.Restore(ctx, s.file, r.Comeback); err != nil {
		return SnapshotInfo{}, err
	}
	info.Took, info.Millis = since(started)
	return info, nil
}

// Restore replaces all data with a snapshot file, and returns the groups that it has waited for.
func (c *Control) Restore(ctx context.Context, file []byte, b Comeback) ([]Group, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	// Reject an empty file, because Reset would take it to mean the initial state.
	if len(file) == 0 {
		return nil, c.cfg.States.CheckSnapshot(file)
	}
	return c.replaceAndAwait(ctx, b, false, "the snapshot is restored", func() error {
		return registry.KeepIDs(ctx, c.registries(), func() error {
			return c.cfg.States.Reset(ctx, Replacement{Snapshot: file, KeepClock: true, KeepLogLevels: true, Awaited: b})
		})
	})
}
