package lookup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/lag"
)

const (
	// searchTimeout limits the requests for hints, which omit whatever they can't find out in that time, and never fail.
	searchTimeout = 2 * time.Second
	// probeBytes is the fetch size used to find a partition's next record. A larger batch is still returned in full.
	probeBytes = 64 << 10
)

// BlockingTransactions returns the positions at which long transactions block read_committed consumers.
func BlockingTransactions(ctx context.Context, client *kgo.Client, positions []lag.Position) []lag.Row {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	source, _ := lagSource(ctx, client, positions) // the hint is omitted
	return lag.Blocked(ctx, source, positions)
}

// Account returns the facts about a group, as it was at the time now. samples may be the zero value.
func Account(ctx context.Context, client *kgo.Client, g lag.Group, samples *lag.Samples, now time.Time) lag.Account {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	source, err := lagSource(ctx, client, g.Positions)
	account := lag.Look(ctx, source, g, samples, now)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no response within %v", searchTimeout)
	}
	if err != nil {
		account.Omission = fmt.Sprintf("Open transactions and the ages of unread records weren't checked, because the "+
			"Metadata request for the group's topics failed: %s.", strings.TrimSuffix(err.Error(), "."))
	}
	return account
}

// Sample adds a sample of a group, as it was at the time now.
func Sample(ctx context.Context, client *kgo.Client, g lag.Group, samples *lag.Samples, now time.Time) *lag.Samples {
	lookupCtx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	source, _ := lagSource(lookupCtx, client, g.Positions) // the next sample makes up for it, and Account reports it
	return samples.Take(ctx, source, []lag.Group{g}, now, searchTimeout)
}

// NextRecord returns the first offset, at or after the given one, that may hold a record. Compaction and aborted
// transactions leave gaps, which a consumer skips silently. If a partition ends with such a gap, a consumer needs
// NextRecord to tell that no more records will arrive before the end offset.
func NextRecord(ctx context.Context, client *kgo.Client, t kadm.TopicDetail, partition int32, at int64,
	committed bool) (int64, error) {
	source := lag.Client{Brokers: brokers{client, kadm.Metadata{Topics: kadm.TopicDetails{t.Topic: t}}}}
	got, err := source.Fetch(ctx, lag.ID{Topic: t.Topic, Partition: partition},
		unread.Fetch{Offset: at, MaxBytes: probeBytes, ReadCommitted: committed})
	return got.Next, err
}

// lagSource looks up the brokers, the leaders of some partitions, and what the client may do with their topics.
// After an error, the source is usable, but knows no leader.
func lagSource(ctx context.Context, client *kgo.Client, positions []lag.Position) (_ lag.Source, err error) {
	topics := kadm.TopicsSet{}
	for _, p := range positions {
		topics.Add(p.Topic, p.Partition)
	}
	b := brokers{client: client}
	if len(topics) > 0 { // no topic would stand for all
		b.metadata, err = kadm.NewClient(client).Metadata(kadm.WithAuthorizedOps(ctx), topics.Topics()...)
	}
	return lag.Client{Brokers: b}, err
}

// brokers implements lag.Brokers.
type brokers struct {
	client   *kgo.Client
	metadata kadm.Metadata
}

func (b brokers) Request(ctx context.Context, node int32, r kmsg.Request) (kmsg.Response, error) {
	return b.client.Broker(int(node)).Request(ctx, r)
}

func (b brokers) Nodes() []int32 { return b.metadata.Brokers.NodeIDs() }

func (b brokers) Route(id lag.ID) lag.Route {
	t := b.metadata.Topics[id.Topic]
	p, exists := t.Partitions[id.Partition]
	if !exists {
		return lag.Route{Leader: -1}
	}
	return lag.Route{Leader: p.Leader, TopicID: t.ID, Unreadable: isDenied(t, kadm.OpRead)}
}

func (b brokers) Coordinator(ctx context.Context, group string) (int32, error) {
	found := kadm.NewClient(b.client).FindGroupCoordinators(ctx, group)[group]
	return found.NodeID, found.Err
}

func (brokers) NowMillis() int64 { return time.Now().UnixMilli() }
