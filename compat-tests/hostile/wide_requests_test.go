package hostile

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// wideRequests are requests that name many partitions that don't exist.
var wideRequests = map[string]func(rows int) kmsg.Request{
	"Produce": func(rows int) kmsg.Request {
		req := kmsg.NewPtrProduceRequest()
		req.Version, req.Acks, req.TimeoutMillis = 9, 1, 1000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "honest",
			Partitions: make([]kmsg.ProduceRequestTopicPartition, rows)}}
		for i := range rows {
			req.Topics[0].Partitions[i].Partition = int32(i + 1)
			req.Topics[0].Partitions[i].Records = make([]byte, 5)
		}
		return req
	},
	"Fetch": func(rows int) kmsg.Request {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.ReplicaID, req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = 7, -1, 30000, 1<<20, -1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "honest", Partitions: make([]kmsg.FetchRequestTopicPartition, rows)}}
		for i := range rows {
			req.Topics[0].Partitions[i].Partition = int32(i + 1)
		}
		return req
	},
	"ListOffsets": func(rows int) kmsg.Request {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Version, req.ReplicaID = 4, -1
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "honest",
			Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, rows)}}
		for i := range rows {
			req.Topics[0].Partitions[i].Partition = int32(i + 1)
		}
		return req
	},
	"Metadata": func(rows int) kmsg.Request {
		req := kmsg.NewPtrMetadataRequest()
		req.Version = 9
		req.Topics = make([]kmsg.MetadataRequestTopic, rows)
		for i := range rows {
			req.Topics[i].Topic = kmsg.StringPtr(fmt.Sprintf("t%d", i))
		}
		return req
	},
	"DescribeProducers": func(rows int) kmsg.Request {
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "honest", Partitions: make([]int32, rows)}}
		for i := range rows {
			req.Topics[0].Partitions[i] = int32(i + 1)
		}
		return req
	},
}

// Many large requests at the same time, whose answers nobody reads, take at most 8 times their size, or 64 MB if that
// is more.
func TestRequestsOfManyPartitions_CONN_22(t *testing.T) {
	const conns, rows = 200, 5000
	for name, wide := range wideRequests {
		t.Run(name, func(t *testing.T) {
			b := proc.Start(t, "--topic", "honest")
			stop := honest(t.Context(), t, b)
			before := peakMB(t, b)
			req := wide(rows)
			f := frame(req.Key(), req.GetVersion(), req.IsFlexible(), req.AppendTo(nil))
			answered := make(chan error, conns)
			for range conns {
				c := testkit.Dial(t, b.Addr)
				go func() {
					err := c.SetDeadline(time.Now().Add(2 * time.Minute))
					if err == nil {
						_, err = c.Write(f)
					}
					if err == nil {
						_, err = io.ReadFull(c, make([]byte, 4))
					}
					answered <- err
				}()
			}
			for range conns {
				testkit.Check(t, <-answered)
			}
			stop()
			sent := conns * len(f) >> 20
			took := peakMB(t, b) - before
			t.Logf("%d MB of requests took %d MB", sent, took)
			if took > max(8*sent, 64) {
				t.Errorf("%d MB of requests took %d MB", sent, took)
			}
		})
	}
}

// Clients such as sarama request the metadata of all topics when they start.
func TestMetadata_CONN_22_many_clients_request_all_topics_at_once(t *testing.T) {
	const conns, limitMB = 500, 170
	b := proc.New(t, "--data-dir", "memory:", "--topic", "wide:10000")
	b.Env = []string{"GOMEMLIMIT=100MiB"} // without a limit, garbage would count too
	b.Restart(t)
	var clients []net.Conn
	for range conns {
		clients = append(clients, testkit.Dial(t, b.Addr))
	}

	// All requests arrive while the broker is paused, so that it finds them together however busy the machine is.
	testkit.Check(t, b.Pause())
	request := testkit.Frame("starting", &kmsg.MetadataRequest{Version: 9}, 1)
	var responses errgroup.Group
	for _, c := range clients {
		testkit.Must(c.Write(request))
		responses.Go(func() error {
			var size int32
			if err := binary.Read(c, binary.BigEndian, &size); err != nil {
				return err
			}
			_, err := io.CopyN(io.Discard, c, int64(size))
			return err
		})
	}
	testkit.Check(t, b.Resume())
	testkit.Check(t, responses.Wait())

	peak := peakMB(t, b)
	t.Logf("the broker's peak memory is %d MB", peak)
	if peak > limitMB {
		t.Errorf("the broker's peak memory: got %d MB, want at most %d", peak, limitMB)
	}
}
