package clusterlink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// The source's schemas reach the local registry in one of three ways:
//
//   - By default, _schemas is mirrored like any other topic.
//   - If a client changes this cluster's registry, _schemas is promoted, so that it can be written to. From then on,
//     the link imports the new records of the source's _schemas topic.
//   - If the link has a registry URL, it imports the schemas through that registry's REST API (schemas_url.go).

const (
	// firstLocalSchemaID is the lowest ID for schemas that are registered locally while the source may still assign IDs.
	// It is high so that the two ranges of IDs don't overlap.
	firstLocalSchemaID = 1_000_000_000
	// reasonLocalSchemas is the reason that is recorded when a local change promotes the schemas topic.
	reasonLocalSchemas = "the topic also holds schemas that were registered locally, so the source's new schemas are " +
		"imported instead of mirrored"
)

// Registry is what links need from the schema registry.
type Registry interface {
	// Read calls the read callback with the current catalog. The callback must not retain the catalog.
	Read(ctx context.Context, read func(*catalog.Catalog) error) error
	// Write appends records to the registry's topic.
	Write(ctx context.Context, records []catalog.Record) error
}

// copiesSchemas reports whether the link still copies the source's schemas to this cluster.
func (l *link) copiesSchemas(img *metadata.Image) bool {
	hasSchemas := l.Properties[registryURLProperty] != "" || l.selection.has(l.SchemasTopic)
	return hasSchemas && runs(img, l.Link, shareSchemas)
}

// importsSchemas reports whether the link imports the source's schemas, rather than mirroring the schemas topic.
func (l *link) importsSchemas(img *metadata.Image) bool {
	if !l.copiesSchemas(img) {
		return false
	}
	if state, owner := img.MirrorState(l.SchemasTopic); owner == l.Name {
		return state == metadata.Promoted
	}
	return l.Properties[registryURLProperty] != "" || l.state().HasLocalSchemas()
}

// BeforeSchemaChange is called before the registry writes a client's change to a subject. It makes the schemas topic
// writable, and returns the lowest ID that a new schema may get.
func (s *Service) BeforeSchemaChange(ctx context.Context, subject string) (minID int32, err error) {
	img := s.Node.Image()
	_, unqualified := catalog.Split(subject)
	for _, spec := range img.Links() {
		l := s.newLink(ctx, spec)
		defer l.stop()
		if !l.copiesSchemas(img) {
			continue
		}
		for _, suffix := range []string{"-key", "-value"} {
			topic, found := strings.CutSuffix(unqualified, suffix)
			if state, owner := img.MirrorState(topic); found && owner == l.Name && state.IsMirror() && !l.Writable {
				return 0, fmt.Errorf("subject %s belongs to topic %s, which link %s mirrors. Until the topic is "+
					"promoted, make the change in the source's registry, and the link will copy the change to this "+
					"cluster", subject, topic, l.Name)
			}
		}
		minID = firstLocalSchemaID
		switch state, owner := img.MirrorState(s.SchemasTopic); {
		case img.Topic(s.SchemasTopic) == nil:
			err = cmp.Or(err, l.change(ctx, l.state().KeepLocalSchemas()))
		case owner == l.Name && (state == metadata.Following || state == metadata.Stopped):
			_ = l.detach(ctx, []string{s.SchemasTopic}, reasonLocalSchemas) // a concurrent change may have done this already
			fallthrough
		case owner == l.Name:
			limited, cancel := context.WithTimeout(ctx, requestTimeout)
			s.awaitWritable(limited, s.SchemasTopic)
			cancel()
		}
	}
	return minID, err
}

// syncSchemas imports the source's new schemas, and returns those that conflict with local ones.
func (l *link) syncSchemas(ctx context.Context, allSettings bool) (conflicts []string, err error) {
	if l.Properties[registryURLProperty] != "" {
		err = l.importFromURL(ctx, allSettings)
	} else {
		err = l.importSchemasTopic(ctx)
	}
	reasons := l.state().SchemaConflicts()
	for _, name := range mapkeys.Sorted(reasons) {
		conflicts = append(conflicts, reasons[name])
	}
	return conflicts, err
}

// importSchemasTopic imports the records that the source's schemas topic has received since it was last read.
func (l *link) importSchemasTopic(ctx context.Context) error {
	topics, err := l.source.topics(ctx, []string{l.SchemasTopic})
	t := topics[l.SchemasTopic]
	f, followed := l.Node.Image().MirrorTopic(l.SchemasTopic)
	switch {
	case !followed && (errors.Is(t.err, kerr.UnknownTopicOrPartition) || isAuthError(t.err)):
		return nil // the source has no readable schemas topic
	case err != nil || t.err != nil:
		return cmp.Or(err, t.err)
	case wasRecreated(f, t):
		return errors.New("the schemas topic was deleted and re-created at the source")
	}
	progress := l.state().Recovered(l.SchemasTopic, 1)
	tp := partition{Topic: l.SchemasTopic}
	// Deleted records are ignored, because the source's own registry would not see them either.
	deleted := func(int64, int64) {}
	return l.readSource(ctx, tp, t.leader(0), progress.Next[0], deleted, func(fetched []*kgo.Record, next int64) error {
		records := make([]catalog.Record, len(fetched))
		for i, r := range fetched {
			records[i] = catalog.Record{Key: r.Key, Value: r.Value}
		}
		if err := l.importRecords(ctx, records); err != nil {
			return err
		}
		progress.Next[0] = next
		return l.change(ctx, l.state().AdvanceRecovery(l.SchemasTopic, progress))
	})
}

// importRecords writes records of the source's registry to the local one. Writing a record twice does no harm.
func (l *link) importRecords(ctx context.Context, records []catalog.Record) error {
	var conflicts map[string]string
	err := l.Schemas.Read(ctx, func(c *catalog.Catalog) error {
		records, conflicts = planImport(c, records, l.Name)
		return nil
	})
	if err != nil {
		return err
	}
	if err := l.change(ctx, l.state().AddSchemaConflicts(conflicts)); err != nil || len(records) == 0 {
		return err
	}
	return l.Schemas.Write(ctx, records)
}

// schemaKey is the key of a record in the schemas topic.
type schemaKey struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Magic   int    `json:"magic"`
}

// planImport returns the records to write, and the conflicts by subject and version. No local version is replaced, and
// no ID is assigned to a second schema. The source's modes are not imported, so that a read-only source does not make
// this registry read-only.
func planImport(c *catalog.Catalog, records []catalog.Record, link string) ([]catalog.Record, map[string]string) {
	var planned []catalog.Record
	conflicts := map[string]string{}
	for _, r := range records {
		var key schemaKey
		if json.Unmarshal(r.Key, &key) != nil || key.Type == "NOOP" || key.Type == "MODE" {
			continue
		}
		var value struct {
			ID     int32  `json:"id"`
			Schema string `json:"schema"`
		}
		_ = json.Unmarshal(r.Value, &value) // a tombstone has no value
		name := fmt.Sprintf("%s/%d", key.Subject, key.Version)
		local, missing := c.Version(key.Subject, key.Version, catalog.All)
		holder, unused := c.ByID(value.ID, key.Subject)
		switch exists := missing == nil; {
		case key.Type != "SCHEMA", exists && local.ID == value.ID && local.Text == value.Schema:
			planned = append(planned, r)
		case r.IsTombstone():
			if !exists || local.ID < firstLocalSchemaID {
				planned = append(planned, r)
			}
		case unused == nil && holder.Text != value.Schema && sameContext(holder.Subject, key.Subject):
			conflicts[name] = fmt.Sprintf("version %d of %s has ID %d at the source, but a different schema has that ID in "+
				"this cluster",
				key.Version, key.Subject, value.ID)
		case exists && local.ID != value.ID:
			moved := key.Subject + ".from-" + link // keep it under another subject, so that its ID still resolves
			conflicts[name] = fmt.Sprintf("version %d of %s was registered both here and at the source; the source's version "+
				"is stored under subject %s", key.Version, key.Subject, moved)
			planned = append(planned, catalog.Record{Key: withSubject(r.Key, moved), Value: withSubject(r.Value, moved)})
		default:
			planned = append(planned, r)
		}
	}
	return planned, conflicts
}

func sameContext(a, b string) bool {
	first, _ := catalog.Split(a)
	second, _ := catalog.Split(b)
	return first == second
}

// withSubject returns a copy of a JSON object with its subject field replaced.
func withSubject(object []byte, subject string) []byte {
	return withFields(object, map[string]json.RawMessage{"subject": json.RawMessage(asJSON(subject))})
}

func withFields(object []byte, changed map[string]json.RawMessage) []byte {
	fields := map[string]json.RawMessage{}
	_ = json.Unmarshal(object, &fields) // the registry skips a record that is not valid
	maps.Copy(fields, changed)
	return []byte(asJSON(fields))
}
