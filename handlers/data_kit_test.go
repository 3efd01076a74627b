package handlers

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/wire"
)

// dataBroker is a real node in memory with these handlers. Clients reach it over in-memory pipes, so that everything
// runs in a synctest bubble, in virtual time.
type dataBroker struct {
	t      *testing.T
	h      *Handlers
	node   *cluster.Node
	server *wire.Server
	pipes  *testkit.Pipes
	// brokers accepts the connections of other brokers.
	brokers *testkit.Pipes
	faults  *faults
	client  *client
	stop    context.CancelFunc
}

// bubble runs a test in virtual time, with a broker that has static configs (name, value, name, value...).
func bubble(t *testing.T, test func(t *testing.T, b *dataBroker), settings ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, startData(t, settings...)) })
}

func startData(t *testing.T, settings ...string) *dataBroker {
	t.Helper()
	return startDataAs(t, func(*cluster.Config) {}, settings...)
}

// startDataAs is startData, after change has edited the node's configuration.
func startDataAs(t *testing.T, change func(*cluster.Config), settings ...string) *dataBroker {
	t.Helper()
	return startDataIn(t, []string{"/data"}, change, settings...)
}

// startDataIn is startDataAs with these data directories. The first one also has the metadata.
func startDataIn(t *testing.T, paths []string, change func(*cluster.Config), settings ...string) *dataBroker {
	t.Helper()
	node, h, stop := startNode(t, paths, func(cfg *cluster.Config) {
		cfg.Rack = new("r1")
		change(cfg)
	}, settings...)
	b := &dataBroker{t: t, h: h, node: node, stop: stop, faults: &faults{Partitions: h.Partitions},
		pipes: testkit.NewPipes(), brokers: testkit.NewPipes()}
	h.Partitions, h.ProducerIDs = b.faults, node
	b.h.Init()
	b.server = wire.New(wire.Config{APIs: WireAPIs(), Handle: h.Handle, Limits: wire.DefaultLimits(), Logger: h.Log})
	served := make(chan error, 1)
	go func() {
		served <- b.server.Serve(h.Context,
			[]wire.Listener{{Name: "PLAINTEXT", Net: b.pipes}, {Name: "BROKERS", Net: b.brokers, Internal: true}})
	}()
	t.Cleanup(func() {
		stop()
		<-served
	})
	b.client = b.dial()
	return b
}

// faults lets a test replace partitions with its own implementations.
type faults struct {
	Partitions
	mu       sync.Mutex
	wrappers map[storage.TopicPartition]func(Partition) (Partition, error)
}

func (f *faults) Partition(topic string, partition int32) (Partition, error) {
	p, err := f.Partitions.Partition(topic, partition)
	f.mu.Lock()
	wrapper := f.wrappers[storage.TopicPartition{Topic: topic, Partition: partition}]
	f.mu.Unlock()
	if wrapper != nil && err == nil {
		return wrapper(p)
	}
	return p, err
}

// wrap installs a function that wraps a partition on every lookup. nil removes it.
func (f *faults) wrap(topic string, partition int32, wrapper func(Partition) (Partition, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.wrappers == nil {
		f.wrappers = map[storage.TopicPartition]func(Partition) (Partition, error){}
	}
	f.wrappers[storage.TopicPartition{Topic: topic, Partition: partition}] = wrapper
}

// broken makes every lookup of a partition fail.
func (f *faults) broken(topic string, partition int32, err error) {
	f.wrap(topic, partition, func(Partition) (Partition, error) { return nil, err })
}

// client is a connection to the broker.
type client struct {
	t    *testing.T
	id   string
	conn net.Conn
	next int32
}

// noCoordinator returns a transaction coordinator that leads no partition of its topic.
func noCoordinator(t testing.TB, ids txncoord.ProducerIDs) *txncoord.Service {
	s := txncoord.New(txncoord.DefaultConfig(), slog.New(slog.DiscardHandler),
		txncoord.Deps{Partitions: func() int32 { return 0 }, ProducerIDs: ids})
	t.Cleanup(s.Close)
	return s
}

func (b *dataBroker) dial() *client { return b.dialAt(b.pipes) }

// dialAsBroker connects as another broker does.
func (b *dataBroker) dialAsBroker() *client { return b.dialAt(b.brokers) }

func (b *dataBroker) dialAt(l *testkit.Pipes) *client {
	return &client{t: b.t, id: "test", conn: l.Dial(b.t)}
}

// waiting is a request whose response hasn't been read yet.
type waiting[R kmsg.Response] struct {
	c    *client
	req  kmsg.Request
	id   int32
	sent time.Time
}

// send sends a request without waiting for its response.
func send[R kmsg.Response](c *client, version int16, req kmsg.Request) waiting[R] {
	c.t.Helper()
	req.SetVersion(version)
	c.next++
	w := waiting[R]{c, req, c.next, time.Now()}
	_, err := c.conn.Write(testkit.Frame(c.id, req, c.next))
	testkit.Check(c.t, err)
	return w
}

// get reads the response. It also returns the time since the request was sent.
func (w waiting[R]) get() (R, time.Duration) {
	w.c.t.Helper()
	what := fmt.Sprintf("response to %s v%d", kmsg.NameForKey(w.req.Key()), w.req.GetVersion())
	body := w.c.frame()
	expect.RequireEqual(w.c.t, what+": correlation ID", int32(binary.BigEndian.Uint32(body)), w.id)
	body = body[4:]
	if w.req.IsFlexible() && w.req.Key() != int16(kmsg.ApiVersions) {
		body = body[1:] // the header's tags
	}

	resp := w.req.ResponseKind()
	resp.SetVersion(w.req.GetVersion())
	expect.RequireNoError(w.c.t, "decoding the "+what, resp.ReadFrom(body))
	if again := resp.AppendTo(nil); !bytes.Equal(again, body) {
		w.c.t.Errorf("%s: got the bytes\n%x\nwant those that kmsg writes\n%x", what, body, again)
	}
	return resp.(R), time.Since(w.sent)
}

// do sends a request and reads its response.
func do[R kmsg.Response](c *client, version int16, req kmsg.Request) R {
	c.t.Helper()
	resp, _ := send[R](c, version, req).get()
	return resp
}

func (c *client) frame() []byte {
	c.t.Helper()
	var size [4]byte
	_, err := io.ReadFull(c.conn, size[:])
	expect.RequireNoError(c.t, "reading the size of the next response", err)
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err = io.ReadFull(c.conn, body)
	expect.RequireNoError(c.t, "reading the next response", err)
	return body
}

// wantClosed fails the test unless the broker closes the connection without sending another byte.
func (c *client) wantClosed(after string) {
	c.t.Helper()
	n, err := c.conn.Read(make([]byte, 1))
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe)
	if n != 0 || !closed {
		c.t.Errorf("read after %s: got %d bytes and the error %v, want a closed connection", after, n, err)
	}
}

// wantNoResponse fails the test if the broker sends anything within d.
func (c *client) wantNoResponse(d time.Duration) {
	c.t.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(d))
	if n, err := c.conn.Read(make([]byte, 1)); n != 0 || err == nil {
		c.t.Fatalf("got a response, want none within %v", d)
	}
	_ = c.conn.SetReadDeadline(time.Time{})
}

// create creates a topic with configs (name, value...).
func (b *dataBroker) create(name string, partitions int32, settings ...string) metadata.TopicID {
	b.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, newTopicRow(name, partitions, settings...))
	row := do[*kmsg.CreateTopicsResponse](b.client, 7, req).Topics[0]
	expect.ErrorCode(b.t, "creation of topic "+name, row.ErrorCode, nil)
	return row.TopicID
}

func (b *dataBroker) delete(name string) {
	b.t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 5000
	req.TopicNames = []string{name}
	expect.ErrorCode(b.t, "deletion of topic "+name, do[*kmsg.DeleteTopicsResponse](b.client, 5, req).Topics[0].ErrorCode,
		nil)
}

// fill appends one batch for each size. The batch has one record with a value of this many bytes.
func (b *dataBroker) fill(topic string, partition int32, sizes ...int) {
	b.t.Helper()
	for _, size := range sizes {
		p, err := b.node.Partition(topic, partition)
		testkit.Check(b.t, err)
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(values(make([]byte, size))),
			Acks: 1}); err != nil {
			b.t.Fatal(err)
		}
	}
}

// deleteRecords advances the log start offset.
func (b *dataBroker) deleteRecords(topic string, partition int32, before int64) {
	b.t.Helper()
	p, err := b.node.Partition(topic, partition)
	if err == nil {
		_, err = p.DeleteRecords(before)
	}
	testkit.Check(b.t, err)
}

// now returns the time in milliseconds, for records that are neither too old nor too new.
func now() int64 { return time.Now().UnixMilli() }

// values returns a plain batch with one record for each value.
func values(values ...[]byte) []byte {
	w := batch.NewBuilder()
	for _, v := range values {
		w.Append(now(), nil, v)
	}
	return w.Build()
}

// sequenced returns a batch of n records of an idempotent producer.
func sequenced(id int64, epoch int16, sequence int32, n int) []byte {
	w := batch.NewBuilder().SetProducer(id, epoch, sequence)
	for range n {
		w.Append(now(), nil, []byte("v"))
	}
	return w.Build()
}

// changed returns a batch after change has edited it, with a correct checksum.
func changed(b []byte, change func([]byte)) []byte {
	change(b)
	batch.SetCRC(b)
	return b
}

func produceOf(topic string, records []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	req.Topics = append(req.Topics, produceTopicOf(topic, 0, records))
	return req
}

func produceTopicOf(topic string, partition int32, records []byte) kmsg.ProduceRequestTopic {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, records
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	t.Partitions = append(t.Partitions, p)
	return t
}

// produced sends records to partition 0 of a topic, and returns its entry in the response.
func (c *client) produced(version int16, topic string, records []byte) kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	resp := do[*kmsg.ProduceResponse](c, version, produceOf(topic, records))
	expect.RequireEqual(c.t, "topics in the Produce response", len(resp.Topics), 1)
	expect.RequireEqual(c.t, "topic in the Produce response", resp.Topics[0].Topic, topic)
	expect.RequireEqual(c.t, "partitions in the Produce response", len(resp.Topics[0].Partitions), 1)
	return resp.Topics[0].Partitions[0]
}

// fetchOf returns a fetch without a session.
func fetchOf(maxWaitMillis int32, topics ...kmsg.FetchRequestTopic) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = maxWaitMillis, 1, 1<<20, -1
	req.Topics = topics
	return req
}

// fetchTopicOf builds a topic entry of a fetch request. The arguments are partition, offset, partition, offset...
func fetchTopicOf(topic string, partitionsAndOffsets ...int64) kmsg.FetchRequestTopic {
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	for i := 0; i+1 < len(partitionsAndOffsets); i += 2 {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(partitionsAndOffsets[i]), partitionsAndOffsets[i+1], 1<<20
		t.Partitions = append(t.Partitions, p)
	}
	return t
}

// byID adds the topic's ID, for versions that name topics by ID.
func byID(t kmsg.FetchRequestTopic, id metadata.TopicID) kmsg.FetchRequestTopic {
	t.TopicID = id
	return t
}

// fetched returns the only entry of a fetch response.
func (c *client) fetched(version int16, req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	c.t.Helper()
	resp := do[*kmsg.FetchResponse](c, version, req)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		c.t.Fatalf("Fetch v%d: got error code %d and the topics %+v, want one partition", version, resp.ErrorCode,
			resp.Topics)
	}
	return resp.Topics[0].Partitions[0]
}

// firstBatch checks that records start with a complete batch whose CRC is valid, and returns its header.
func firstBatch(t testing.TB, what string, records []byte) batch.Header {
	t.Helper()
	h, err := batch.ParseHeader(records)
	expect.RequireNoError(t, what+": parsing the header", err)
	if h.Size() > len(records) {
		t.Fatalf("%s: got %d bytes, want the %d that the header declares", what, len(records), h.Size())
	}
	expect.RequireEqual(t, what+": the CRC is valid", batch.ValidCRC(records[:h.Size()]), true)
	return h
}

// batches returns the base offsets of the batches in records. All batches must be complete.
func batches(t testing.TB, records []byte) (offsets []int64) {
	t.Helper()
	for len(records) > 0 {
		h := firstBatch(t, fmt.Sprintf("batch %d of the records", len(offsets)), records)
		offsets = append(offsets, h.BaseOffset)
		records = records[h.Size():]
	}
	return offsets
}
