package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// VerifyOptions are the arguments of Verify.
type VerifyOptions struct {
	// From is the store with the backups. If it is nil, they are read from Stream.
	From   objectstore.Store
	Stream io.Reader
	// Name selects one backup; empty means all.
	Name  string
	Meter *progress.Meter

	env environment
}

// Verified is the result for one backup.
type Verified struct {
	Name       string
	Partitions int
	Bytes      int64
	// Problems is empty if the backup is complete and intact.
	Problems []string
}

// verifier is one run of Verify. Backups share chunks, so it remembers each chunk's result and reads the chunk only
// once.
type verifier struct {
	VerifyOptions
	mu sync.Mutex
	// chunks holds the problem that was found with each chunk, or an empty string if the chunk is intact.
	chunks map[string]string
}

// Verify reads every file of the backups and verifies its checksum. Corrupt and missing files are reported in the
// results, oldest backup first. An error means that the check could not be completed.
func Verify(ctx context.Context, o VerifyOptions) (results []Verified, err error) {
	v := &verifier{VerifyOptions: o, chunks: map[string]string{}}
	if v.From == nil {
		if err := v.consumeStream(ctx); err != nil {
			return nil, err
		}
	}
	names, err := Names(ctx, v.From)
	if err != nil {
		return nil, err
	}
	if o.Name != "" {
		if _, err := indexOf(names, o.Name); err != nil {
			return nil, err
		}
		names = []string{o.Name}
	}
	for _, name := range names {
		result, err := v.verify(ctx, name)
		if errors.Is(err, objectstore.ErrNotFound) { // the backup was pruned in the meantime
			continue
		}
		if err != nil {
			return results, err
		}
		results = append(results, result)
	}
	if len(results) == 0 {
		return nil, ErrNoBackups
	}
	return results, nil
}

// consumeStream verifies the chunks of a stream as it reads them, and keeps only the manifests.
func (v *verifier) consumeStream(ctx context.Context) error {
	v.From = &objectstore.Memory{}
	return readStream(ctx, v.Stream, func(dir, name string, data []byte) error {
		if dir == manifestDir {
			return v.From.Put(ctx, dir+"/"+name, data)
		}
		v.Meter.Add(int64(len(data)))
		v.chunks[name] = ""
		if !strings.HasPrefix(name, checksum(data)) {
			v.chunks[name] = "is corrupt"
		}
		return nil
	})
}

func (v *verifier) verify(ctx context.Context, name string) (Verified, error) {
	result := Verified{Name: name}
	m, err := Load(ctx, v.From, name)
	if errors.Is(err, errCorrupt) {
		result.Problems = []string{err.Error()}
		return result, nil
	}
	if err != nil {
		return result, err
	}
	result.Partitions, result.Bytes, result.Problems = len(m.Partitions), m.Bytes(), m.Missing()
	if _, err := metadata.DecodeSnapshot(m.Metadata); err != nil {
		result.Problems = append(result.Problems, "the metadata can't be decoded: "+err.Error())
	}
	if err := v.readChunks(ctx, m); err != nil {
		return result, err
	}
	for _, p := range m.Partitions {
		for _, c := range p.Chunks {
			if problem := v.chunks[c.name()]; problem != "" {
				result.Problems = append(result.Problems, fmt.Sprintf("%v: %s (%s) %s", p, c.path(),
					offsets(c.First, c.End), problem))
			}
		}
	}
	if len(result.Problems) > 0 { // don't report a backup that is being pruned
		_, err = Load(ctx, v.From, name)
	}
	return result, err
}

// readChunks reads the chunks of a backup that have not been read yet. It also retries missing chunks, because a pruned
// chunk may have been written again.
func (v *verifier) readChunks(ctx context.Context, m *Manifest) error {
	unread := map[string]chunk{}
	for c := range m.chunks() {
		if problem, read := v.chunks[c.name()]; !read || problem == isMissing {
			unread[c.name()] = c
		}
	}
	v.Meter.Expect(totalBytes(slices.Collect(maps.Values(unread))))
	return forEach(ctx, v.env, Workers, slices.Sorted(maps.Keys(unread)), func(ctx context.Context, name string) error {
		_, err := unread[name].load(ctx, v.From)
		v.Meter.Add(unread[name].Bytes)
		v.mu.Lock()
		defer v.mu.Unlock()
		switch {
		case err == nil:
			v.chunks[name] = ""
		case errors.Is(err, errCorrupt):
			v.chunks[name] = "is corrupt"
		case errors.Is(err, objectstore.ErrNotFound):
			v.chunks[name] = isMissing
		default:
			return err
		}
		return nil
	})
}

const isMissing = "is missing"

// indexOf returns the index of the backup that the user named.
func indexOf(names []string, name string) (int, error) {
	i := slices.Index(names, name)
	switch {
	case len(names) == 0:
		return 0, ErrNoBackups
	case i < 0:
		return 0, fmt.Errorf("there is no backup %q. Run kbroker restore --list to see all backups; the latest is %s", name,
			names[len(names)-1])
	}
	return i, nil
}
