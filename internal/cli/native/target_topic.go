package native

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
)

// creationBackoff is the time between two requests for a topic that is being created.
const creationBackoff = 100 * time.Millisecond

// targetTopic is the topic that produce writes to. Its retention must not delete imported records unnoticed.
type targetTopic struct {
	*Session
	name string
	// isNew is set if the topic didn't exist when produce began. Nobody has chosen its retention, so produce may lift it.
	isNew bool
	// announce says once that the topic was created, if it was.
	announce func()
	// described is set once retention is. That happens at the first record that may have expired.
	described bool
	retention jsonrecord.Retention

	// The following fields are for a topic that has existed.
	hasExpired, hasOthers bool
	// wasEmpty is known only if the first record had expired.
	wasEmpty bool
}

func (s *Session) targetTopic(ctx context.Context, name string) *targetTopic {
	t := &targetTopic{Session: s, name: name, announce: func() {}}
	if !errors.Is(s.topicError(ctx, name, false), kerr.UnknownTopicOrPartition) {
		return t
	}
	notice := "Created topic " + name + ", which didn't exist."
	existing, _ := s.admin.ListTopics(ctx) // it is only used to suggest a similar name
	delete(existing, name)
	if near := similarName(name, existing.Names()); near != "" {
		notice += " Did you mean " + near + "?"
	}
	t.isNew = true
	t.announce = sync.OnceFunc(func() { s.notice("%s", notice) })
	return t
}

// retain is called before a record is produced.
func (t *targetTopic) retain(ctx context.Context, r inputRecord) error {
	switch {
	case t.isNew && !r.Timestamp.IsZero():
		return t.retainInNew(ctx, r.Timestamp)
	case !r.isExported || r.Timestamp.IsZero() || !t.expiresInExisting(ctx, r.Timestamp):
		t.hasOthers = true
	case !t.hasExpired:
		t.hasExpired = true
		t.wasEmpty = !t.hasOthers && t.isEmpty(ctx)
		t.notice("%s.", t.retention.Warning(t.name, r.Timestamp))
	}
	return nil
}

// checkKept is called after all records have been produced. It fails if retention will leave nothing of them. That is
// certain only in a topic without other records, because a segment lasts as long as its latest record.
func (t *targetTopic) checkKept(produced int) error {
	if !t.wasEmpty || t.hasOthers {
		return nil
	}
	return fmt.Errorf("produced %s, but all have expired, so retention will delete them (retention.ms=%d). To keep them, "+
		"run 'kbroker config set topic %s retention.ms=-1' now. If the topic is empty by then, import them again",
		text.Counted(produced, "record"), t.retention, t.name)
}

func (t *targetTopic) expiresInExisting(ctx context.Context, timestamp time.Time) bool {
	ageMillis := time.Since(timestamp).Milliseconds()
	if mayExpire := jsonrecord.Retention(0).Expires(ageMillis); mayExpire && !t.described {
		t.described = true
		// A producer's usual ACLs hide the retention.
		if err := t.readRetention(ctx); err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.notice("Cannot read the retention of topic %s, which may delete old records soon: %v", t.name, err)
		}
	}
	return t.retention.Expires(ageMillis)
}

// isEmpty reports whether the topic is known to have no records.
func (t *targetTopic) isEmpty(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	spans, err := t.spans(ctx, []string{t.name}, nil, offsets.Position{}, t.admin.ListEndOffsets)
	for _, s := range spans {
		if s.start < s.end {
			return false
		}
	}
	return err == nil
}

// retainInNew lifts the topic's retention if a record has already expired.
func (t *targetTopic) retainInNew(ctx context.Context, timestamp time.Time) error {
	if !t.described {
		if err := t.describeNew(ctx); err != nil {
			return err
		}
		t.described = true
	}
	if !t.retention.Expires(time.Since(timestamp).Milliseconds()) {
		return nil
	}

	written := timestamp.UTC().Format(time.RFC3339)
	remedy := fmt.Sprintf("To keep such records, have an administrator run 'kbroker config set topic %s retention.ms=-1'. "+
		"Another run of this command uses the topic's retention as it is then", t.name)
	if err := t.liftRetention(ctx); err != nil {
		return fmt.Errorf("its timestamp %s has expired, and retention.ms of the new topic %s cannot be changed (%w). %s",
			written, t.name, err, remedy)
	}
	t.notice("Set retention.ms=-1 (unlimited) on topic %s, because retention.ms=%d would have deleted a record from %s.",
		t.name, t.retention, written)
	t.retention = jsonrecord.Unlimited
	return nil
}

func (t *targetTopic) liftRetention(ctx context.Context) error {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: "retention.ms", Value: new("-1")}
	responses, err := t.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, t.name)
	if err != nil {
		return err
	}
	_, err = responses.On(t.name, func(r *kadm.AlterConfigsResponse) error { return withMessage(r.Err, r.ErrMessage) })
	return err
}

// describeNew lets the broker create the topic, as it would for the first record, and reads its retention.
func (t *targetTopic) describeNew(ctx context.Context) error {
	for deadline := time.Now().Add(requestTimeout); ; time.Sleep(creationBackoff) {
		err := t.topicError(ctx, t.name, true)
		isHidden := false
		if err == nil {
			err = t.readRetention(ctx)
			isHidden = errors.Is(err, kerr.TopicAuthorizationFailed)
		}
		switch {
		case err == nil:
			t.announce()
			return nil
		case isHidden:
			t.announce()
			t.notice("You aren't authorized to read the retention of topic %s. It counts from the records' own "+
				"timestamps, so it may delete old records soon.", t.name)
			return nil
		case !kerr.IsRetriable(err) || time.Now().After(deadline):
			return err
		}
	}
}

// readRetention sets the retention. After an error, that is unlimited.
func (t *targetTopic) readRetention(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	values, err := lookup.TopicConfigs(ctx, t.admin, t.name)
	t.retention = jsonrecord.RetentionOf(func(name string) string { return values[name] })
	return err
}
