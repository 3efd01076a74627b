package handlers

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startsAt sends the follower's next fetch, which reports its log start offset and doesn't wait.
func (r *replicaClient) startsAt(start int64, topics ...kmsg.FetchRequestTopic) {
	r.t.Helper()
	req := asReplica(r.session, r.epoch, 0, topics...)
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			req.Topics[i].Partitions[j].LogStartOffset = start
		}
	}
	r.epoch++
	resp := do[*kmsg.FetchResponse](r.client, 18, req)
	if !expect.ErrorCode(r.t, fmt.Sprintf("follower's fetch with log start offset %d", start), resp.ErrorCode, nil) {
		r.t.FailNow()
	}
}

func deletion(b *dataBroker, before int64, millis int32) waiting[*kmsg.DeleteRecordsResponse] {
	b.t.Helper()
	req := deleteRecordsRequest("t", 0, before)
	req.TimeoutMillis = millis
	return send[*kmsg.DeleteRecordsResponse](b.client, 2, req)
}

func wantDeletion(t *testing.T, w waiting[*kmsg.DeleteRecordsResponse], code *kerr.Error, low int64,
	after time.Duration) {
	t.Helper()
	resp, took := w.get()
	row := resp.Topics[0].Partitions[0]
	expect.ErrorCode(t, "DeleteRecords", row.ErrorCode, code)
	expect.Equal(t, "low watermark", row.LowWatermark, low)
	expect.Equal(t, "response time of DeleteRecords", took, after)
}

// With more than one replica, the response waits until the logs of all live replicas start at the requested offset, or
// until the timeout expires.
func TestDeleteRecords_DREC_06_waits_for_the_other_replicas(t *testing.T) {
	for name, test := range map[string]func(t *testing.T, b *dataBroker, r *replicaClient, at kmsg.FetchRequestTopic){
		"until their logs start there": func(t *testing.T, b *dataBroker, r *replicaClient, at kmsg.FetchRequestTopic) {
			w := r.fetches(5 * time.Second)
			time.Sleep(time.Second)
			d := deletion(b, 2, 30_000)
			wantReplica(t, "a new log start offset", w, "0:[] hw 3 ", time.Second)
			time.Sleep(time.Second)
			r.startsAt(1, at)
			time.Sleep(1013 * time.Millisecond) // avoid the times at which the leader checks the partition anyway
			r.startsAt(2, at)
			wantDeletion(t, d, nil, 2, 2013*time.Millisecond)
		},
		"until their logs start at the high watermark": func(t *testing.T, b *dataBroker, r *replicaClient,
			at kmsg.FetchRequestTopic) {
			d := deletion(b, -1, 30_000)
			time.Sleep(time.Second)
			r.startsAt(3, at)
			wantDeletion(t, d, nil, 3, time.Second)
		},
		"not if their logs already start there": func(t *testing.T, b *dataBroker, r *replicaClient,
			at kmsg.FetchRequestTopic) {
			wantDeletion(t, deletion(b, 2, 0), kerr.RequestTimedOut, 0, 0)
			r.startsAt(2, at)
			wantDeletion(t, deletion(b, 1, 0), nil, 2, 0)
			wantDeletion(t, deletion(b, 2, 0), nil, 2, 0)
		},
		"until the timeout": func(t *testing.T, b *dataBroker, r *replicaClient, at kmsg.FetchRequestTopic) {
			d := deletion(b, 2, 3000)
			time.Sleep(time.Second)
			r.startsAt(1, at)
			wantDeletion(t, d, kerr.RequestTimedOut, 1, 3*time.Second)
			expect.Equal(t, "log start offset after the timeout", logStart(t, b.node, "t", 0), 2)
			r.startsAt(2, at) // no request waits for this any more
		},
		"until the slow replica is fenced": func(t *testing.T, b *dataBroker, _ *replicaClient, _ kmsg.FetchRequestTopic) {
			d := deletion(b, 2, 30_000)
			time.Sleep(time.Second)
			b.change(func(img *metadata.Image) []metadata.Record {
				late := *img.Broker(2)
				late.Fenced = true
				return []metadata.Record{metadata.BrokerRecord{BrokerInfo: late}}
			})
			wantDeletion(t, d, nil, 2, time.Second)
		},
		"until another broker leads": func(t *testing.T, b *dataBroker, _ *replicaClient, _ kmsg.FetchRequestTopic) {
			d := deletion(b, 2, 30_000)
			time.Sleep(time.Second)
			b.leadElsewhere("t", 0)
			wantDeletion(t, d, kerr.NotLeaderForPartition, -1, time.Second)
		},
		"until the client disconnects": func(t *testing.T, b *dataBroker, r *replicaClient, at kmsg.FetchRequestTopic) {
			deletion(b, 2, 30_000)
			synctest.Wait()
			_ = b.client.conn.Close()
			synctest.Wait()
			r.startsAt(2, at)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				id := b.replicated("t", 1)
				b.fill("t", 0, 1, 1, 1)
				at := byID(fetchTopicOf("t", 0, 3), id)
				r, _ := b.follower(at)
				test(t, b, r, at)
			})
		})
	}
}

// If one partition has to wait and then fails, the other partitions are unaffected.
func TestDeleteRecords_DREC_06_rows_wait_for_each_other(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("alone", 1) // created before another broker exists, so that this broker hosts it
		id := b.replicated("t", 2)
		b.fill("alone", 0, 1)
		b.fill("t", 0, 1)
		b.fill("t", 1, 1)
		at := []kmsg.FetchRequestTopic{byID(fetchTopicOf("t", 0, 1), id), byID(fetchTopicOf("t", 1, 1), id)}
		r, _ := b.follower(at...)

		req := deleteRecordsRequest("t", 0, 1)
		req.TimeoutMillis = 5000
		for _, more := range []*kmsg.DeleteRecordsRequest{deleteRecordsRequest("t", 1, -1),
			deleteRecordsRequest("alone", 0, 1), deleteRecordsRequest("alone", 3, 1)} {
			req.Topics = append(req.Topics, more.Topics[0])
		}
		w := send[*kmsg.DeleteRecordsResponse](b.client, 2, req)
		time.Sleep(time.Second)
		r.startsAt(1, at[1])

		resp, took := w.get()
		expect.Equal(t, "response time", took, 5*time.Second)
		rows := append(resp.Topics[0].Partitions, resp.Topics[1].Partitions...)
		for i, want := range []struct {
			partition string
			code      *kerr.Error
			low       int64
		}{
			{"t-0", kerr.RequestTimedOut, 0}, {"t-1", nil, 1}, {"alone-0", nil, 1},
			{"alone-3", kerr.UnknownTopicOrPartition, -1},
		} {
			expect.ErrorCode(t, "DeleteRecords of "+want.partition, rows[i].ErrorCode, want.code)
			expect.Equal(t, "low watermark of "+want.partition, rows[i].LowWatermark, want.low)
		}
	})
}
