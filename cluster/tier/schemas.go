package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// Records name their schemas by ID, so they can be decoded only with the registry that gave those IDs out. A broker
// therefore saves the registry in the store before each upload, if it has changed. The sweeper does the same once per
// task interval.

const (
	// schemasDir, below the store ID, has the copies of the registry. The latest one sorts last.
	schemasDir = "schemas"
	// MaxSchemaBytes limits the keys and values in Schemas. Their object is less than twice as large.
	MaxSchemaBytes = 256 << 20
	// registryTimeout is how long an upload waits for the registry.
	registryTimeout = 5 * time.Second
	// saveAttempts is how often a broker writes the registry while other brokers write other versions.
	saveAttempts = 4
)

var errBadSchemas = errors.New("the copy of the schema registry is corrupt")

// SchemasVersion is the end of the registry's topic. It is zero if there is no such topic.
type SchemasVersion struct {
	TopicID     metadata.TopicID `json:"topicId"`
	End         int64            `json:"end"`
	LeaderEpoch int32            `json:"leaderEpoch"`
}

// SchemaRecord is a record of the registry's topic.
type SchemaRecord struct {
	Offset int64  `json:"offset"`
	Millis int64  `json:"millis"`
	Key    []byte `json:"key"`
	Value  []byte `json:"value"`
}

// Schemas is a copy of the schema registry.
type Schemas struct {
	SchemasVersion
	// Index is the metadata.Image.Index at which the copy was taken.
	Index   uint64         `json:"index"`
	Records []SchemaRecord `json:"records"`
}

// SchemaSource is the schema registry. Its results include everything that was committed before the call.
type SchemaSource interface {
	SchemasVersion(ctx context.Context) (SchemasVersion, error)
	SchemaRecords(ctx context.Context) ([]SchemaRecord, error)
	// Covers reports whether one copy has all schemas of an older one, or has deleted them.
	Covers(newer, older []SchemaRecord) bool
	// Reinstate adds the versions of a copy that the registry lacks, except those whose IDs it has reused.
	Reinstate(ctx context.Context, saved []SchemaRecord) (versions int, reusedIDs []int32, err error)
}

// schemasName is the name of an object in schemasDir. The number is one more than the highest that its writer has seen.
type schemasName struct {
	number  uint64
	version SchemasVersion
}

func (n schemasName) String() string {
	return fmt.Sprintf("%020d-%020d-%x-%d.json", n.number, n.version.End, n.version.TopicID[:], n.version.LeaderEpoch)
}

func (n schemasName) key(storeID string) string { return storeID + "/" + schemasDir + "/" + n.String() }

// listSchemas returns the names of the registry's copies, the oldest first.
func listSchemas(ctx context.Context, store objectstore.Store, storeID string) (names []schemasName, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	objects, err := list(ctx, store, storeID+"/"+schemasDir)
	for _, o := range objects {
		var n schemasName
		var topic []byte
		_, _ = fmt.Sscanf(o.Name, "%d-%d-%x-%d.json", &n.number, &n.version.End, &topic, &n.version.LeaderEpoch)
		copy(n.version.TopicID[:], topic)
		if n.String() == o.Name {
			names = append(names, n)
		}
	}
	return names, err
}

func readSchemas(ctx context.Context, store objectstore.Store, key string) (*Schemas, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	b, err := store.Get(ctx, key, 2*MaxSchemaBytes)
	s := &Schemas{}
	if err == nil {
		err = unseal(b, s, errBadSchemas)
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", key, err)
	}
	return s, nil
}

// RecoverSchemas returns the intact copies of a cluster's registry, the oldest first. complete is false if there is
// none, or the latest is corrupt.
func RecoverSchemas(
	ctx context.Context, store objectstore.Store, storeID string,
) (copies []*Schemas, complete bool, _ error) {
	names, err := listSchemas(ctx, store, storeID)
	for _, n := range names {
		s, err := readSchemas(ctx, store, n.key(storeID))
		if complete = err == nil; complete {
			copies = append(copies, s)
		} else if !errors.Is(err, errBadSchemas) {
			return nil, false, err
		}
	}
	if err == nil && !complete { // a maintenance page looks the same
		err = readMarker(ctx, store, storeID)
	}
	return copies, complete, err
}

// schemaSaver keeps a copy of the schema registry in the store.
type schemaSaver struct {
	*env
	deleter   smallDeleter
	queue     *deletionQueue
	identity  *storeIdentity
	ownership *ownership
	// source is nil if the broker has no registry.
	source  SchemaSource
	failure failure

	// busy is held during a call of save. It guards the fields below.
	busy lock
	// saved is the version that the store with the location token savedIn had at savedAt.
	saved   SchemasVersion
	savedIn string
	savedAt time.Time
	// retryAt is when to query the registry again after it has failed.
	retryAt time.Time
}

// saveLoop saves the registry once per task interval while this broker is the sweeper, until ctx is done.
func (ss *schemaSaver) saveLoop(ctx context.Context) {
	for wake.Sleep(ctx, ss.interval) {
		img := ss.node.Image()
		if ss.queue.active.Load() && img.NumTieredPartitions() > 0 && ss.identity.verifiedIn(img) {
			_ = ss.save(ctx, img.RemoteStoreID()) // Status reports it
		} else {
			ss.failure.clear()
		}
	}
}

// save writes the registry unless the store has its current version. It returns only the store's errors: a registry
// that is unavailable must not stop the uploads. It registers no schemas either, and a restore skips some IDs.
func (ss *schemaSaver) save(ctx context.Context, storeID string) error {
	if ss.source == nil {
		return nil
	}
	if err := ss.busy.acquire(ctx); err != nil {
		return err
	}
	defer ss.busy.release()
	if time.Now().Before(ss.retryAt) {
		return nil
	}
	var err error
	for attempt, done := 0, false; attempt < saveAttempts && !done && err == nil; attempt++ {
		done, err = ss.compareAndWrite(ctx, storeID)
	}
	if err == nil {
		ss.failure.clear()
	} else if ctx.Err() == nil && ss.failure.set(err) {
		ss.log.Warn("cannot save the schema registry in tiered storage; retrying", "error", err)
	}
	if time.Now().Before(ss.retryAt) {
		return nil
	}
	return err
}

// queryRegistry calls a method of the source, and sets retryAt if that fails.
func queryRegistry[T any](ctx context.Context, ss *schemaSaver, query func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	result, err := query(ctx)
	if err != nil {
		ss.retryAt = time.Now().Add(max(ss.interval, registryTimeout))
	}
	return result, err
}

// compareAndWrite reports whether nothing needs to be written. Otherwise it writes a copy, which the next call checks.
func (ss *schemaSaver) compareAndWrite(ctx context.Context, storeID string) (done bool, _ error) {
	token := ss.node.Image().TieringState(metadata.TieringLocation)
	version, err := queryRegistry(ctx, ss, ss.source.SchemasVersion)
	known := version == ss.saved && token == ss.savedIn && time.Since(ss.savedAt) < ss.listingInterval()
	if err != nil || known {
		return true, err
	}
	names, err := listSchemas(ctx, ss.cfg.Store, storeID)
	if err != nil {
		return false, err
	}
	next := schemasName{version: version}
	if n := len(names); n > 0 {
		latest := names[n-1]
		if latest.version == version {
			if current, err := readSchemas(ctx, ss.cfg.Store, latest.key(storeID)); err == nil {
				ss.saved, ss.savedIn, ss.savedAt = version, token, time.Now()
				ss.deleteReplaced(ctx, storeID, names[:n-1], current)
				return true, nil
			}
		}
		// After a rollback, and in a copy of the cluster, the stored registry may be the one that the objects need.
		err := ss.ownership.checkRollback(ctx)
		if ss.ownership.suspended() || errors.Is(err, ErrSharedStore) || errors.Is(err, ErrTakenOver) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		next.number = latest.number + 1
	}
	s := Schemas{SchemasVersion: version, Index: ss.node.Image().Index}
	if s.Records, err = queryRegistry(ctx, ss, ss.source.SchemaRecords); err != nil {
		return false, err
	}
	return false, putUnconfirmed(ctx, ss.cfg.Store, next.key(storeID), seal(s))
}

// deleteReplaced deletes the copies that the current one continues. A copy that has a schema of its own stays.
func (ss *schemaSaver) deleteReplaced(ctx context.Context, storeID string, names []schemasName, current *Schemas) {
	for _, n := range names {
		if n.version.End == 0 || ss.continues(ctx, current, storeID, n) {
			_ = ss.deleter.deleteSmall(ctx, n.key(storeID)) // the next comparison tries again
		}
	}
}

func (ss *schemaSaver) continues(ctx context.Context, current *Schemas, storeID string, n schemasName) bool {
	if n.version.TopicID != current.TopicID || n.version.End > current.End {
		return false
	}
	// The names aren't enough: after a rollback, the topic grows to the same end with other schemas.
	older, err := readSchemas(ctx, ss.cfg.Store, n.key(storeID))
	if errors.Is(err, errBadSchemas) {
		return readMarker(ctx, ss.cfg.Store, storeID) == nil // a maintenance page looks the same
	}
	return err == nil && ss.source.Covers(current.Records, older.Records)
}
