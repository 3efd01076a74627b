package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/storage"
)

// DifferenceMessage is the log message for something that exists, but not as the file declares it.
const DifferenceMessage = "leaving unchanged what differs from the setup file"

// Target is the broker that applies a file.
type Target struct {
	Config        *config.Config
	Node          *cluster.Node
	Registry      *registry.Registry
	HasAuthorizer bool
	// AfterReset is set if the broker has applied the file before, and has logged its warnings then.
	AfterReset bool
	// Before is the metadata from before the broker became active. Another broker may still be writing the records of a
	// topic that it doesn't have.
	Before *metadata.Image
	// Append appends a batch on the partition's leader, and waits for the commit.
	Append func(ctx context.Context, to storage.TopicPartition, batch []byte) error
	// EndOffsets returns the high watermarks of those partitions whose leaders respond.
	EndOffsets func([]storage.TopicPartition) map[storage.TopicPartition]int64
	// NoteExpired is told of batches that retention may delete as soon as they are written.
	NoteExpired func(warnings.ExpiredRecord)
	Log         *slog.Logger
}

// IsTransient reports whether Apply failed only because other brokers are unavailable. It may then be called again.
func IsTransient(err error) bool {
	if e, ok := errors.AsType[*catalog.Error](err); ok {
		return e.Code == catalog.NoLeader || e.Code == catalog.TimedOut
	}
	return errors.Is(err, quorum.ErrNoController) || errors.Is(err, quorum.ErrControllerMoved)
}

// Apply creates what the file declares and the cluster doesn't have. If any of that is invalid, it creates nothing.
func (f *File) Apply(ctx context.Context, t Target) error {
	if err := t.Node.CatchUp(ctx); err != nil {
		return err
	}
	p, err := f.plan(ctx, t)
	if err != nil {
		return err
	}
	// ACLs come first, so that no topic is ever unprotected.
	if err := t.createACLs(ctx, p.acls); err != nil {
		return err
	}
	for _, s := range p.schemas {
		if _, err := t.Registry.Change(ctx, s.registration(), registry.Unrestricted); err != nil {
			return s.source.errorf("%w", err)
		}
	}
	for _, missing := range p.topics {
		if err := t.createTopic(ctx, missing); err != nil {
			return err
		}
	}
	if err := t.Node.CatchUp(ctx); err != nil {
		return err
	}
	for _, declared := range f.topics {
		t.compareTopic(ctx, declared)
	}
	t.Log.Info("setup file applied", "file", t.Config.Setup, "new_topics", len(p.topics), "new_schemas", len(p.schemas))
	return ctx.Err()
}

// plan validates what is missing, and returns it. It changes nothing.
func (f *File) plan(ctx context.Context, t Target) (missing File, err error) {
	if missing.acls, err = t.planACLs(f.acls); err != nil {
		return missing, err
	}
	schemas := t.Registry
	if len(f.schemas) > 0 {
		if missing.schemas, schemas, err = t.planSchemas(ctx, f.schemas); err != nil {
			return missing, err
		}
	}
	if missing.topics, err = t.planTopics(ctx, f.topics); err != nil {
		return missing, err
	}
	for _, topic := range missing.topics {
		if _, err := t.encodeRecords(ctx, topic, schemas); err != nil {
			return missing, err
		}
	}
	return missing, nil
}

func (t Target) logDifference(at *node, format string, args ...any) {
	t.Log.Warn(DifferenceMessage, "at", at.place(), "difference", fmt.Sprintf(format, args...))
}

// planACLs validates the ACLs. It returns none if all of them exist.
func (t Target) planACLs(acls []acl) ([]acl, error) {
	if len(acls) > 0 && !t.HasAuthorizer {
		return nil, acls[0].source.errorf("the broker has no authorizer, so the ACL would not be enforced. Add --set " +
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	}
	anyMissing := false
	for some := range slices.Chunk(acls, metadata.MaxACLsPerRequest) {
		d, err := creationOf(some).Decide(t.Node.Image(), metadata.Env{Static: t.Config.Static})
		if err != nil {
			return nil, err
		}
		if err := firstRejection(some, d.Result); err != nil {
			return nil, err
		}
		anyMissing = anyMissing || len(d.Records) > 0
	}
	if !anyMissing {
		return nil, nil
	}
	return acls, nil
}

func (t Target) createACLs(ctx context.Context, acls []acl) error {
	for some := range slices.Chunk(acls, metadata.MaxACLsPerRequest) {
		result, err := t.Node.Do(ctx, creationOf(some))
		if err != nil {
			return err
		}
		if err := firstRejection(some, result); err != nil {
			return err
		}
	}
	return nil
}

func creationOf(acls []acl) (op metadata.CreateACLs) {
	for _, a := range acls {
		op.ACLs = append(op.ACLs, a.ACL)
	}
	return op
}

// firstRejection returns the first error in the result of metadata.CreateACLs.
func firstRejection(acls []acl, result any) error {
	for i, rejected := range result.([]*metadata.APIError) {
		if rejected != nil {
			return acls[i].source.errorf("%w", rejected)
		}
	}
	return nil
}

func (s subjectVersion) registration() catalog.Change {
	return catalog.Change{Kind: catalog.Register, Subject: s.subject, Draft: s.draft}
}

// planSchemas returns the schemas to register, and a copy of the registry that has them. A subject gets a new version
// only if its latest version is the file's previous entry for it, so the file never supersedes someone else's schema.
func (t Target) planSchemas(ctx context.Context, all []subjectVersion) ([]subjectVersion, *registry.Registry, error) {
	if !t.Config.Registry.On {
		return nil, nil, all[0].source.errorf("the schema registry is disabled. Enable it with --registry=on")
	}
	preview, err := t.Registry.Preview(ctx)
	if err != nil {
		return nil, nil, err
	}
	var missing []subjectVersion
	previous := map[string]int32{} // the version of each subject's previous entry
	for _, s := range all {
		own, latest, err := s.versionsIn(ctx, preview.Registry)
		switch {
		case err != nil:
			return nil, nil, s.source.errorf("%w", err)
		case own > 0:
			previous[s.subject] = own
		case latest != previous[s.subject]:
			t.logDifference(s.source, "subject %s exists without this schema", s.subject)
		default:
			outcome, err := preview.Change(ctx, s.registration(), registry.Unrestricted)
			if err != nil {
				return nil, nil, s.source.errorf("%w", err)
			}
			missing, previous[s.subject] = append(missing, s), outcome.Version.Version
		}
	}
	return missing, preview.Registry, nil
}

// versionsIn returns the schema's version in its subject, and the subject's latest version. 0 means none.
func (s subjectVersion) versionsIn(ctx context.Context, r *registry.Registry) (own, latest int32, err error) {
	err = r.Query(ctx, func(c *catalog.Catalog) error {
		// A schema that can't be looked up, for any reason, isn't registered. Registering it reports the reason.
		found, _ := c.LookUp(c.Unalias(s.subject), s.draft, false, catalog.Live)
		last, _ := c.Version(c.Unalias(s.subject), catalog.Latest, catalog.Live)
		own, latest = found.Version, last.Version
		return nil
	})
	return own, latest, err
}
