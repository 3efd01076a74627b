package clusterlink

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/storage/batch"
)

// fakeSource is a Kafka cluster without sockets. Partition n is led by broker n modulo the number of live brokers.
type fakeSource struct {
	mu        sync.Mutex
	clusterID string
	// brokers are the addresses of the live brokers; with none the source is unreachable.
	brokers []string
	topics  map[string]*fakeTopic
	groups  map[string]*fakeGroup
	acls    []string
	quotas  map[string]float64
	users   []string
	created int
	// password is what the property of that name must be.
	password string
	// noTopicIDs and missing describe old sources.
	noTopicIDs bool
	missing    []kmsg.Key
	// noAuthorizer makes DescribeAcls fail with SECURITY_DISABLED.
	noAuthorizer bool
	// The permissions that the link's user lacks.
	denyCluster, denyOtherGroups, denyConfigs bool
	autoCreate, fetchesStall                  bool
	produceDelay                              time.Duration
	produceError                              int16
	// before is called before each request, without the mutex.
	before func(kmsg.Request)

	requests map[kmsg.Key]int
	conns    []*fakeConn
}

type fakeTopic struct {
	id         metadata.TopicID
	partitions []*fakePartition
	// own are the topic's settings, defaults those of the source's version.
	own, defaults map[string]string
	hidden        bool
}

type fakePartition struct {
	log   history
	start int64
	epoch int32
	// open has the first offset of each producer's open transaction.
	open    map[int64]int64
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

type fakeGroup struct {
	offsets                         map[partition]int64
	members                         int
	denied, unstable, modern, share bool
	// ignores is a topic to which the members don't subscribe.
	ignores string
}

func newFakeSource() *fakeSource {
	return &fakeSource{clusterID: "source", brokers: []string{"s1:9092"}, topics: map[string]*fakeTopic{},
		groups: map[string]*fakeGroup{}, requests: map[kmsg.Key]int{}}
}

// change modifies the source.
func (s *fakeSource) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeSource) createLocked(name string, partitions int) *fakeTopic {
	s.created++
	t := &fakeTopic{id: metadatatest.ID(s.created), own: map[string]string{}, defaults: map[string]string{}}
	for range partitions {
		t.partitions = append(t.partitions, &fakePartition{open: map[int64]int64{}})
	}
	s.topics[name] = t
	return t
}

func (s *fakeSource) create(name string, partitions int) (t *fakeTopic) {
	s.change(func() { t = s.createLocked(name, partitions) })
	return t
}

func (s *fakeSource) deleteTopic(name string) {
	s.change(func() {
		delete(s.topics, name)
		deleteOffsets(s.groups, name)
	})
}

func (p *fakePartition) append(b []byte) int64 {
	b = slices.Clone(b)
	binary.BigEndian.PutUint64(b, uint64(p.log.end()))
	binary.BigEndian.PutUint32(b[12:], uint32(p.epoch))
	h, _ := batch.ParseHeader(b)
	p.log = append(p.log, storedBatch{h, b})
	return h.BaseOffset
}

func (p *fakePartition) stable() int64 {
	end := p.log.end()
	for _, first := range p.open {
		end = min(end, first)
	}
	return end
}

func record(value string) []byte {
	return batch.NewBuilder().Append(time.Now().UnixMilli(), nil, []byte(value)).Build()
}

// write appends one batch per value.
func (s *fakeSource) write(topic string, n int, values ...string) {
	s.change(func() {
		for _, v := range values {
			s.topics[topic].partitions[n].append(record(v))
		}
	})
}

func (p *fakePartition) writeInTransaction(producer int64, value string) {
	offset := p.append(batch.NewBuilder().SetProducer(producer, 0, 0).SetTransactional().
		Append(time.Now().UnixMilli(), nil, []byte(value)).Build())
	if _, open := p.open[producer]; !open {
		p.open[producer] = offset
	}
}

func (p *fakePartition) endTransaction(producer int64, kind batch.ControlType) {
	if kind == batch.ControlAbort {
		p.aborted = append(p.aborted, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: producer,
			FirstOffset: p.open[producer]})
	}
	delete(p.open, producer)
	p.append(batch.EndTxnMarker(time.Now().UnixMilli(), producer, 0, kind, 0))
}

func (s *fakeSource) commit(group, topic string, n int32, offset int64) (g *fakeGroup) {
	s.change(func() {
		g = cmp.Or(s.groups[group], &fakeGroup{offsets: map[partition]int64{}})
		s.groups[group], g.offsets[partition{Topic: topic, Partition: n}] = g, offset
	})
	return g
}

func (s *fakeSource) count(key kmsg.Key) (n int) {
	s.change(func() { n = s.requests[key] })
	return n
}

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}

func (s *fakeSource) connect(settings kafkaclient.Settings, addresses ...string) (*fakeConn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(addresses, func(a string) bool { return slices.Contains(s.brokers, a) }) {
		return nil, errRefused
	}
	if settings.Properties["password"] != s.password {
		return nil, kerr.SaslAuthenticationFailed
	}
	c := &fakeConn{source: s, password: s.password, closed: make(chan struct{}), limits: map[kmsg.Key]int16{}}
	s.conns = append(s.conns, c)
	return c, nil
}

func (s *fakeSource) client(_ context.Context, settings kafkaclient.Settings, _ string) (clusterClient, error) {
	return s.connect(settings, settings.Brokers...)
}

func (s *fakeSource) dial(_ context.Context, settings kafkaclient.Settings, address, _ string) (brokerConn, error) {
	c, err := s.connect(settings, address)
	if err == nil {
		c.address, c.pipeline = address, make(chan kmsg.Request, 1000)
	}
	return c, err
}

// fakeConn is a client of the whole source, or a connection to the broker at address.
type fakeConn struct {
	source            *fakeSource
	address, password string
	limits            map[kmsg.Key]int16
	pipeline          chan kmsg.Request
	closed            chan struct{}
	closeOnce         sync.Once
	// expiring and produced are guarded by the source's mutex.
	expiring bool
	produced int
}

func (c *fakeConn) Close()                                   { c.closeOnce.Do(func() { close(c.closed) }) }
func (c *fakeConn) Release()                                 {}
func (c *fakeConn) LimitVersion(key kmsg.Key, version int16) { c.limits[key] = version }

func (c *fakeConn) Expiring() (expiring bool) {
	c.source.change(func() { expiring = c.expiring })
	return expiring
}

func (c *fakeConn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func (c *fakeConn) Send(r kmsg.Request) error {
	if c.isClosed() {
		return net.ErrClosed
	}
	c.pipeline <- r
	return nil
}

// Receive handles one request at a time, as Kafka does.
func (c *fakeConn) Receive(kmsg.Request) (kmsg.Response, error) {
	var delay time.Duration
	c.source.change(func() { delay = c.source.produceDelay })
	wake.SleepOr(context.Background(), delay, c.closed)
	if c.isClosed() {
		return nil, net.ErrClosed
	}
	return c.Request(context.Background(), <-c.pipeline)
}

func (c *fakeConn) RequestSharded(ctx context.Context, r kmsg.Request) []kgo.ResponseShard {
	resp, err := c.Request(ctx, r)
	return []kgo.ResponseShard{{Req: r, Resp: resp, Err: err}}
}

func (c *fakeConn) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	s := c.source
	var before func(kmsg.Request)
	s.change(func() { before = s.before; s.requests[kmsg.Key(r.Key())]++ })
	if before != nil {
		before(r)
	}
	for waited := time.Duration(0); wake.Sleep(ctx, time.Millisecond); waited += 100 * time.Millisecond {
		resp, err := c.handle(r)
		fetched, isFetch := resp.(*kmsg.FetchResponse)
		if !isFetch || !isEmpty(fetched) || waited >= fetchMaxWait {
			return resp, err
		}
		wake.Sleep(ctx, 99*time.Millisecond)
	}
	return nil, ctx.Err()
}

func isEmpty(resp *kmsg.FetchResponse) bool {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
				return false
			}
		}
	}
	return true
}

func (c *fakeConn) handle(request kmsg.Request) (kmsg.Response, error) {
	s := c.source
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.brokers) == 0 || c.address != "" && !slices.Contains(s.brokers, c.address):
		return nil, errRefused
	case c.password != s.password:
		return nil, kerr.SaslAuthenticationFailed
	case slices.Contains(s.missing, kmsg.Key(request.Key())):
		return nil, kafkaclient.ErrUnsupportedAPI
	}
	switch r := request.(type) {
	case *kmsg.MetadataRequest:
		return s.metadata(r), nil
	case *kmsg.ListOffsetsRequest:
		return s.listOffsets(r), nil
	case *kmsg.OffsetForLeaderEpochRequest:
		return s.epochEnds(r), nil
	case *kmsg.FetchRequest:
		if s.noTopicIDs && c.limits[kmsg.Fetch] != 12 {
			return &kmsg.FetchResponse{ErrorCode: kerr.UnknownTopicID.Code}, nil
		}
		return s.fetch(r), nil
	case *kmsg.ProduceRequest:
		c.produced++
		return s.produce(r), nil
	case *kmsg.OffsetFetchRequest:
		return s.offsetFetch(r), nil
	case *kmsg.DescribeConfigsRequest:
		return s.describeConfigs(r), nil
	}
	return s.admin(request), nil
}
