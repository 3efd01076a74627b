package native

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// creationBackoff is the time between two requests for a topic that is being created.
	creationBackoff = 100 * time.Millisecond
	// unlimitedRetention is the retention.ms of a topic whose records never expire.
	unlimitedRetention = -1
)

// createdTopic is a topic that didn't exist when produce began. Nobody has chosen its retention, so that must not
// delete the records that are being imported.
type createdTopic struct {
	*Session
	name string
	// announce says once that the topic was created.
	announce func()
	// described is set once the following fields are. That happens at the first record that has a timestamp.
	described       bool
	retentionMillis int64
	// retentionHidden is set if the user may not read the topic's configs.
	retentionHidden bool
}

// topicToCreate returns nil if the topic may exist already.
func (s *Session) topicToCreate(ctx context.Context, name string) *createdTopic {
	if !errors.Is(s.topicError(ctx, name, false), kerr.UnknownTopicOrPartition) {
		return nil
	}
	notice := "Created topic " + name + ", which didn't exist."
	existing, _ := s.admin.ListTopics(ctx) // it is only used to suggest a similar name
	delete(existing, name)
	if near := similarName(name, existing.Names()); near != "" {
		notice += " Did you mean " + near + "?"
	}
	return &createdTopic{Session: s, name: name, announce: sync.OnceFunc(func() { s.notice("%s", notice) })}
}

// retain is called before a record is produced. It lifts the topic's retention if the record has already expired.
func (t *createdTopic) retain(ctx context.Context, r *kgo.Record) error {
	if r.Timestamp.IsZero() {
		return nil
	}
	if !t.described {
		if err := t.describe(ctx); err != nil {
			return err
		}
		t.announce()
		if t.retentionHidden {
			t.notice("You aren't authorized to read the retention of topic %s. It counts from the records' own "+
				"timestamps, so it may delete old records soon.", t.name)
		}
	}
	if t.retentionMillis == unlimitedRetention || time.Since(r.Timestamp).Milliseconds() <= t.retentionMillis {
		return nil
	}

	written := r.Timestamp.UTC().Format(time.RFC3339)
	remedy := fmt.Sprintf("To keep such records, have an administrator run 'kbroker config set topic %s retention.ms=-1'. "+
		"Another run of this command uses the topic's retention as it is then", t.name)
	if err := t.liftRetention(ctx); err != nil {
		return fmt.Errorf("its timestamp %s has expired, and retention.ms of the new topic %s cannot be changed (%w). %s",
			written, t.name, err, remedy)
	}
	t.notice("Set retention.ms=-1 (unlimited) on topic %s, because retention.ms=%d would have deleted a record from %s.",
		t.name, t.retentionMillis, written)
	t.retentionMillis = unlimitedRetention
	return nil
}

func (t *createdTopic) liftRetention(ctx context.Context) error {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: "retention.ms", Value: new(strconv.Itoa(unlimitedRetention))}
	responses, err := t.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, t.name)
	if err != nil {
		return err
	}
	_, err = responses.On(t.name, func(r *kadm.AlterConfigsResponse) error { return withMessage(r.Err, r.ErrMessage) })
	return err
}

// describe lets the broker create the topic, as it would for the first record, and reads its retention.
func (t *createdTopic) describe(ctx context.Context) error {
	for deadline := time.Now().Add(requestTimeout); ; time.Sleep(creationBackoff) {
		err := t.topicError(ctx, t.name, true)
		if err == nil {
			err = t.readRetention(ctx)
		}
		if !kerr.IsRetriable(err) || time.Now().After(deadline) {
			t.described = err == nil
			return err
		}
	}
}

func (t *createdTopic) readRetention(ctx context.Context) error {
	values, err := lookup.TopicConfigs(ctx, t.admin, t.name)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.retentionMillis, t.retentionHidden = unlimitedRetention, true
		return nil
	}
	if err != nil {
		return err
	}

	if t.retentionMillis, err = strconv.ParseInt(values["retention.ms"], 10, 64); err != nil {
		return fmt.Errorf("retention.ms of topic %s: %w", t.name, err)
	}
	deletes := slices.Contains(config.SplitList(values["cleanup.policy"]), "delete")
	keepsTimestamps := values["message.timestamp.type"] != "LogAppendTime"
	if !deletes || !keepsTimestamps || t.retentionMillis < 0 {
		t.retentionMillis = unlimitedRetention
	}
	return nil
}
