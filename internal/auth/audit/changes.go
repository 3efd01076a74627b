package audit

import (
	"context"
	"errors"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Changes logs the changes of one actor.
type Changes struct {
	Log *slog.Logger
	By  Actor
	// RecordsLevel is the level of RecordsDeleted. The zero value is INFO, the level of the other changes.
	RecordsLevel slog.Level
}

// Metadata reads and changes the cluster's metadata (*cluster.Node).
type Metadata interface {
	Image() *metadata.Image
	// Do returns once Image has the operation's changes.
	Do(ctx context.Context, op metadata.Operation) (any, error)
}

// change is a log line without its actor.
type change struct {
	message string
	attrs   []slog.Attr
}

// Do calls m.Do, and logs the changes of ACLs, users, quotas and configs and the deletions of topics. It runs on the
// broker that received the request, because the controller doesn't know the client.
func (c Changes) Do(ctx context.Context, m Metadata, op metadata.Operation) (any, error) {
	before := m.Image()
	result, err := m.Do(ctx, op)
	if _, rejected := errors.AsType[*metadata.APIError](err); rejected {
		return result, err
	}

	// The controller may still commit an operation for which the wait has ended. A client could otherwise hide a deletion
	// with a short timeout.
	if err != nil {
		for _, possible := range (outcome{before: before, after: before}).changesOf(op) {
			attrs := append([]slog.Attr{slog.String("change", possible.message)}, possible.attrs...)
			c.log(slog.LevelWarn, change{"change is unconfirmed and may still take effect",
				append(attrs, slog.String("error", err.Error()))})
		}
		return result, err
	}

	for _, made := range (outcome{before: before, after: m.Image(), result: result}).changesOf(op) {
		c.log(slog.LevelInfo, made)
	}
	return result, nil
}

// RecordsDeleted logs that a partition's log start offset was advanced to an offset.
func (c Changes) RecordsDeleted(topic string, partition int32, before int64) {
	c.log(c.RecordsLevel, change{"records deleted",
		[]slog.Attr{name("topic", topic), slog.Int("partition", int(partition)), slog.Int64("before_offset", before)}})
}

// GroupDeleted logs that a group was deleted.
func (c Changes) GroupDeleted(group string) {
	c.log(slog.LevelInfo, change{"group deleted", []slog.Attr{name("group", group)}})
}

func (c Changes) log(level slog.Level, line change) {
	//nolint:sloglint // the message of each change is constant
	c.Log.LogAttrs(context.Background(), level, line.message, append(line.attrs, c.By.Attrs()...)...)
}
