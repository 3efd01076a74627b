package backup

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// schemaIDs registers schemas in all lives of a cluster, and fails if one ID names two of them.
type schemaIDs struct {
	t *testing.T
	// fields has the name of each schema's only field, by ID.
	fields map[int]string
}

func newSchemaIDs(t *testing.T) schemaIDs {
	t.Parallel()
	return schemaIDs{t, map[int]string{}}
}

func (s schemaIDs) register(b *proc.Broker, field string) int {
	s.t.Helper()
	schema := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"long","default":0}]}`, field)
	body := callHTTP(s.t, b, "POST", "/registry/subjects/orders-value/versions", fmt.Sprintf(`{"schema":%q}`, schema))
	var response struct{ ID int }
	testkit.Check(s.t, json.Unmarshal([]byte(body), &response))
	if earlier, used := s.fields[response.ID]; used {
		s.t.Errorf("the schema %q got ID %d, which the schema %q had", field, response.ID, earlier)
	}
	s.fields[response.ID] = field
	return response.ID
}

// wantServed checks that the broker has each schema that was ever registered, under its ID.
func (s schemaIDs) wantServed(b *proc.Broker) {
	s.t.Helper()
	for id, field := range s.fields {
		says(s.t, callHTTP(s.t, b, "GET", fmt.Sprint("/registry/schemas/ids/", id), ""), field)
	}
}

// snapshotOf copies a broker's directory while the broker is stopped.
func snapshotOf(t *testing.T, b *proc.Broker) string {
	snapshot := t.TempDir()
	b.Stop()
	testkit.Check(t, os.CopyFS(snapshot, os.DirFS(b.Dir)))
	b.Restart(t)
	return snapshot
}

// storedSchemas returns the records of all copies of the registry in a store, as text.
func storedSchemas(t *testing.T, store string) string {
	var all strings.Builder
	for _, dir := range testkit.Must(filepath.Glob(store + "/*/schemas")) {
		// A copy may be replaced while it is read. The callers repeat the call until they see the latest schema.
		copies, _, _ := tier.RecoverSchemas(t.Context(), objectstore.Directory(store), filepath.Base(filepath.Dir(dir)))
		for _, c := range copies {
			for _, r := range c.Records {
				all.Write(r.Value)
			}
		}
	}
	return all.String()
}

func awaitStored(t *testing.T, store, field string) {
	t.Helper()
	testkit.Await(t, patience, "a copy of the schema "+field, func() bool {
		return strings.Contains(storedSchemas(t, store), field)
	})
}

// rolledBack returns a broker whose directory lacks the tiered topic orders and the schema "forgotten".
func (s schemaIDs) rolledBack(store string) *proc.Broker {
	t := s.t
	b := proc.Start(t, tieredFlags(store)...)
	testkit.CreateTopic(t, client(t, b.Addr), "first", 1, 1, "remote.storage.enable=true")
	s.register(b, "remembered")
	awaitStored(t, store, "remembered")
	snapshot := snapshotOf(t, b)
	if id := s.register(b, "forgotten"); id != 2 {
		t.Errorf("after an ordinary restart, the second schema got ID %d, want 2", id)
	}
	fillTier(t, b.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	b.Stop()
	testkit.Check(t, os.RemoveAll(b.Dir))
	testkit.Check(t, os.CopyFS(b.Dir, os.DirFS(snapshot)))
	b.Restart(t)
	return b
}

func TestSchemaIDs_reattach_brings_back_what_was_rolled_back(t *testing.T) {
	s, store := newSchemaIDs(t), t.TempDir()
	b := s.rolledBack(store)
	out := run(t, "tier", "reattach", "--http", b.HTTP)
	s.register(b, "newest")
	says(t, out, "schema registry: brought back 1 version")
	s.wantServed(b)

	awaitStored(t, store, "newest")
	b.Kill()
	fromStore, _ := restoredFromTier(t, store)
	s.wantServed(fromStore)
}

func TestSchemaIDs_are_not_reused_before_a_rollback_is_decided(t *testing.T) {
	s := newSchemaIDs(t)
	b := s.rolledBack(t.TempDir())
	s.register(b, "hasty") // this takes the forgotten schema's version number
	run(t, "tier", "reattach", "--http", b.HTTP)
	s.register(b, "newest")
	s.wantServed(b)
}

func TestSchemaIDs_discard_keeps_the_only_copy_of_a_schema(t *testing.T) {
	s, store := newSchemaIDs(t), t.TempDir()
	b := s.rolledBack(store)
	run(t, "tier", "discard", "--http", b.HTTP)
	b.Stop()
	b.Restart(t)

	// The second copy is saved only after the deletions that follow the first.
	for _, field := range []string{"newer", "newest"} {
		s.register(b, field)
		awaitStored(t, store, field)
	}
	awaitStored(t, store, "forgotten")
}

func TestSchemaIDs_are_not_reused_after_a_restore_from_a_backup(t *testing.T) {
	s := newSchemaIDs(t)
	original := proc.Start(t, flags()...)
	withoutSchemas, withSchemas := t.TempDir(), t.TempDir()
	run(t, "backup", withoutSchemas, "--http", original.HTTP)
	s.register(original, "saved")
	run(t, "backup", withSchemas, "--http", original.HTTP)
	s.register(original, "cached")

	for n, backups := range []string{withoutSchemas, withSchemas, withSchemas} {
		b := restored(t, backups)
		first := s.register(b, fmt.Sprint("first", n))
		b.Stop()
		b.Restart(t)
		if second := s.register(b, fmt.Sprint("second", n)); second != first+1 {
			t.Errorf("restore %d: ID %d follows ID %d, want consecutive IDs after the first", n, second, first)
		}
	}
}

func TestSchemaIDs_are_not_reused_after_a_restore_from_tiered_storage(t *testing.T) {
	s, store := newSchemaIDs(t), t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	s.register(original, "saved")
	fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"end":4`, `"never"`)
	original.Kill()

	for _, field := range []string{"first", "second"} {
		attempt := t.TempDir()
		testkit.Check(t, os.CopyFS(attempt, os.DirFS(store)))
		b, _ := restoredFromTier(t, attempt)
		s.register(b, field)
	}
}

func TestSchemaIDs_are_not_reused_after_adopt(t *testing.T) {
	s := newSchemaIDs(t)
	original := proc.Start(t, flags()...)
	testkit.CreateTopic(t, client(t, original.Addr), "orders", 1, 1)
	produce(t, client(t, original.Addr), 1, 10)
	s.register(original, "replicated")
	survivor := snapshotOf(t, original)
	s.register(original, "cached")

	adopt := func(field string) {
		b := proc.New(t, flags()...)
		run(t, "adopt", "--from", survivor, "--data-dir", b.Dir)
		b.Restart(t)
		s.register(b, field)
	}
	adopt("after_a_lost_majority")
	for _, dir := range []string{"__cluster_metadata-0", "_schemas-0"} {
		testkit.Check(t, os.RemoveAll(filepath.Join(survivor, dir)))
	}
	adopt("after_a_lost_disk")
}
