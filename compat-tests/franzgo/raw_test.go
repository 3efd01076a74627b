// Package franzgo runs franz-go's clients, and its own test suite, against the built broker.
package franzgo

import (
	"bufio"
	"net"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// conn is a bare connection, for requests that no client library sends.
type conn struct {
	net.Conn
	r         *bufio.Reader
	formatter *kmsg.RequestFormatter
	next      int32
}

func dial(t *testing.T, addr string) *conn {
	t.Helper()
	c := testkit.Dial(t, addr)
	testkit.Check(t, c.SetDeadline(time.Now().Add(30*time.Second)))
	return &conn{Conn: c, r: bufio.NewReader(c), formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw"))}
}

// send writes requests at once, and returns their correlation ids.
func (c *conn) send(t *testing.T, reqs ...kmsg.Request) []int32 {
	t.Helper()
	var out []byte
	var ids []int32
	for _, r := range reqs {
		out = append(out, c.formatter.AppendRequest(nil, r, c.next)...) // it wants its buffer empty
		ids = append(ids, c.next)
		c.next++
	}
	if _, err := c.Write(out); err != nil {
		t.Fatal(err)
	}
	return ids
}

// receive reads the next response, which must have this correlation id.
func (c *conn) receive(t *testing.T, id int32, resp kmsg.Response) {
	t.Helper()
	got, err := testkit.ReadResponse(c.r, resp)
	if testkit.Check(t, err); got != id {
		t.Fatalf("CONN-08: the answer to request %d came in the place of request %d's", got, id)
	}
}

func produce(topic string, acks int16, value string) *kmsg.ProduceRequest {
	records := batch.NewBuilder().Append(time.Now().UnixMilli(), nil, []byte(value)).Build()
	return testkit.ProduceRequest(topic, 0, acks, records)
}

func TestPipelinedProducesAreAppendedAndAnsweredInOrder_CONN_08_CONN_09_PROD_31(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "p")
	c := dial(t, b.Addr)
	var reqs []kmsg.Request
	for range 100 {
		reqs = append(reqs, produce("p", -1, "x"))
	}
	for i, id := range c.send(t, reqs...) {
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 9
		c.receive(t, id, resp)
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != int64(i) {
			t.Errorf("request %d: error %d, offset %d", i, p.ErrorCode, p.BaseOffset)
		}
	}
}

func TestAcksZeroGetsNoAnswer_CONN_17(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "p")
	c := dial(t, b.Addr)
	ids := c.send(t, produce("p", 0, "a"), produce("p", 0, "b"), produce("p", 1, "c"))
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = 9
	c.receive(t, ids[2], resp)
	if p := resp.Topics[0].Partitions[0]; p.BaseOffset != 2 {
		t.Errorf("offset %d, want 2: the records before it were sent with acks=0", p.BaseOffset)
	}
}

// A parked fetch doesn't delay the produce behind it on the same connection, whose records then answer the fetch.
func TestParkedFetchDoesNotHoldUpTheAppendBehindIt_CONN_10(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "p")
	c := dial(t, b.Addr)
	fetch := testkit.FetchRequest("p", 0)
	fetch.MaxWaitMillis, fetch.MinBytes = 20000, 1
	ids := c.send(t, fetch, produce("p", 1, "wakes it"))
	fetched := kmsg.NewPtrFetchResponse()
	fetched.Version = fetch.Version
	c.receive(t, ids[0], fetched)
	if n := len(fetched.Topics[0].Partitions[0].RecordBatches); n == 0 {
		t.Error("the fetch came back empty")
	}
	produced := kmsg.NewPtrProduceResponse()
	produced.Version = 9
	c.receive(t, ids[1], produced)
}
