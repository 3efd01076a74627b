package console

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/control/message"
)

const (
	// responseTimeout is how long the console waits for a broker's response. requestTimeoutMillis is the value of the
	// timeout field in requests such as Produce and CreateTopics.
	responseTimeout      = 15 * time.Second
	requestTimeoutMillis = 10_000
	// statsTimeout is how long the console waits for a broker's offsets and sizes. After that, it shows the list without
	// them.
	statsTimeout = 3 * time.Second
	// connections is the maximum number of connections to each broker.
	connections = 8
)

// kafka is the console's Kafka client.
type kafka struct {
	Cluster
	self   int32
	client *interbroker.Client
	// keyless counts the produced records that have no key. The count is used to choose their partitions round-robin.
	keyless atomic.Uint32
}

func newKafka(c Cluster, self int32) *kafka {
	return &kafka{Cluster: c, self: self, client: interbroker.New(interbroker.Config{Dial: c.Connect(),
		ClientID: "kbroker-console", Timeout: responseTimeout, Connections: connections, ChecksVersions: true})}
}

// sendRequest sends a request to a broker with the given API version, and waits for the response.
func sendRequest[R kmsg.Response](ctx context.Context, k *kafka, node int32, version int16,
	req kmsg.Request) (R, error) {
	type result struct {
		resp kmsg.Response
		err  error
	}
	var none R
	req.SetVersion(version)
	actor := audit.ActorIn(ctx)
	interbroker.SetActingUser(req, actor.User, actor.Host)
	results := make(chan result, 1)
	k.client.Request(node, req, func(resp kmsg.Response, err error) { results <- result{resp, err} })
	select {
	case r := <-results:
		if r.err == nil {
			return r.resp.(R), nil
		}
		// A network error quotes an internal address, which may exist only in memory.
		if _, ofNetwork := errors.AsType[*net.OpError](r.err); !ofNetwork {
			return none, r.err
		}
	case <-ctx.Done():
	}
	return none, fmt.Errorf("broker %d is not responding", node)
}

// brokerError returns a readable error for an error code, or nil for 0. If the broker sent an error message, that
// message replaces the console's explanation.
func brokerError(code int16, brokerMessage *string) error {
	if code == 0 {
		return nil
	}
	status, text := http.StatusConflict, errorMeaning(code)
	if kerr.TypedErrorForCode(code).Retriable {
		status = http.StatusBadGateway
	}
	if brokerMessage != nil && *brokerMessage != "" {
		text = *brokerMessage
	}
	return statusErrorf(status, "%s (%s)", text, message.ErrorName(code))
}

// onEach calls f concurrently for each broker in work. It returns the error messages, sorted.
func onEach[W any](work map[int32]W, f func(node int32, w W) error) (problems []string) {
	var mu sync.Mutex
	var running sync.WaitGroup
	for node, w := range work {
		running.Go(func() {
			if err := f(node, w); err != nil {
				mu.Lock()
				defer mu.Unlock()
				problems = append(problems, err.Error())
			}
		})
	}
	running.Wait()
	slices.Sort(problems)
	return slices.Compact(problems)
}

// activeBrokers returns the brokers that aren't fenced.
func (k *kafka) activeBrokers() map[int32]struct{} {
	active := map[int32]struct{}{}
	for _, b := range k.Image().Brokers() {
		if !b.Fenced {
			active[b.ID] = struct{}{}
		}
	}
	return active
}

// partitionID identifies a partition.
type partitionID struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func (id partitionID) String() string {
	return fmt.Sprintf("partition %d of %s", id.Partition, id.Topic)
}

func partitionsOf(topics ...*metadata.TopicInfo) (ids []partitionID) {
	for _, t := range topics {
		for n := range t.Partitions {
			ids = append(ids, partitionID{t.Name, int32(n)})
		}
	}
	return ids
}

func (k *kafka) leader(id partitionID) (int32, error) {
	if p := k.Image().Partition(id.Topic, id.Partition); p != nil && p.Leader >= 0 {
		return p.Leader, nil
	}
	return 0, statusErrorf(http.StatusBadGateway, "%s has no leader", id)
}

// byLeader groups partitions by leader and topic. It omits partitions without a leader.
func (k *kafka) byLeader(ids []partitionID) map[int32]map[string][]int32 {
	img, work := k.Image(), map[int32]map[string][]int32{}
	for _, id := range ids {
		if p := img.Partition(id.Topic, id.Partition); p != nil && p.Leader >= 0 {
			if work[p.Leader] == nil {
				work[p.Leader] = map[string][]int32{}
			}
			work[p.Leader][id.Topic] = append(work[p.Leader][id.Topic], id.Partition)
		}
	}
	return work
}

// offsetsAt returns the first offset at or after a timestamp in each partition, or -1 if there is none. Partitions
// whose leader doesn't respond are omitted. ids must not contain duplicates.
func (k *kafka) offsetsAt(ctx context.Context, ids []partitionID, millis int64) map[partitionID]int64 {
	return k.listOffsets(ctx, ids, millis, readUncommitted)
}

// stableOffsets is like offsetsAt, for the last stable offsets.
func (k *kafka) stableOffsets(ctx context.Context, ids []partitionID) map[partitionID]int64 {
	return k.listOffsets(ctx, ids, offsetspec.Latest, readCommitted)
}

func (k *kafka) listOffsets(ctx context.Context, ids []partitionID, millis int64,
	isolation int8) map[partitionID]int64 {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	found := make(map[partitionID]int64, len(ids))
	onEach(k.byLeader(ids), func(node int32, topics map[string][]int32) error {
		query := listoffsets.Query{Timestamp: millis, ReadCommitted: isolation == readCommitted}
		for topic, partitions := range topics {
			for _, n := range partitions {
				query.Partitions = append(query.Partitions, listoffsets.Partition{Topic: topic, Partition: n})
			}
		}
		leader := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			return sendRequest[kmsg.Response](ctx, k, node, req.GetVersion(), req)
		}
		results, err := query.Send(ctx, listoffsets.RequestorFunc(leader))
		mu.Lock()
		defer mu.Unlock()
		for id, r := range results {
			if r.Err == nil {
				found[partitionID(id)] = r.Offset
			}
		}
		return err
	})
	return found
}

// span is the offset range from start (inclusive) to end (exclusive).
type span struct{ start, end int64 }

func (s span) asRange() offsets.Range { return offsets.Range{Start: s.start, End: s.end} }

func (s span) clamp(offset int64) int64 { return s.asRange().Clamp(offset) }

// spans returns the offset ranges of partitions. Partitions whose leader doesn't respond are omitted.
func (k *kafka) spans(ctx context.Context, ids []partitionID) map[partitionID]span {
	var starts map[partitionID]int64
	var wg sync.WaitGroup
	wg.Go(func() { starts = k.offsetsAt(ctx, ids, offsetspec.Earliest) })
	ends := k.offsetsAt(ctx, ids, offsetspec.Latest)
	wg.Wait()
	found := make(map[partitionID]span, len(ids))
	for id, start := range starts {
		if end, ok := ends[id]; ok {
			found[id] = span{min(start, end), end}
		}
	}
	return found
}

func unreachable(id partitionID) error {
	return statusErrorf(http.StatusBadGateway, "the leader of %s is not responding", id)
}

// sizes returns the log sizes of partitions on their leaders. Partitions whose leader doesn't respond are omitted.
func (k *kafka) sizes(ctx context.Context, ids []partitionID) map[partitionID]int64 {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	found := make(map[partitionID]int64, len(ids))
	onEach(k.byLeader(ids), func(node int32, topics map[string][]int32) error {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		for topic, partitions := range topics {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: partitions})
		}
		resp, err := sendRequest[*kmsg.DescribeLogDirsResponse](ctx, k, node, 4, req)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					if !p.IsFuture {
						found[partitionID{t.Topic, p.Partition}] = p.Size
					}
				}
			}
		}
		return nil
	})
	return found
}
