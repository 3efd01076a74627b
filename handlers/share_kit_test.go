package handlers

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// memoryStates is an in-memory share coordinator.
type memoryStates struct {
	mu     sync.Mutex
	states map[share.Key]*memoryState
	// hold, if set, delays writes until it is closed.
	hold chan struct{}
	// refuse is the error code of writes.
	refuse int16
	writes int
}

type memoryState struct {
	start  int64
	ranges map[int64]kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch
}

func (m *memoryStates) Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse)) {
	m.mu.Lock()
	key := share.Key{Topic: r.Topics[0].TopicID, Partition: r.Topics[0].Partitions[0].Partition}
	row := kmsg.NewReadShareGroupStateResponseTopicPartition()
	row.Partition, row.StartOffset = key.Partition, -1
	if s := m.states[key]; s != nil {
		row.StartOffset = s.start
		for o := s.start; len(row.StateBatches) < len(s.ranges) && o < s.start+10_000; o++ {
			if b, ok := s.ranges[o]; ok {
				row.StateBatches = append(row.StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
					FirstOffset: o, LastOffset: o, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount})
			}
		}
	}
	m.mu.Unlock()
	resp := kmsg.NewPtrReadShareGroupStateResponse()
	resp.Topics = []kmsg.ReadShareGroupStateResponseTopic{{TopicID: key.Topic,
		Partitions: []kmsg.ReadShareGroupStateResponseTopicPartition{row}}}
	done(resp)
}

func (m *memoryStates) Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse)) {
	m.mu.Lock()
	hold, refuse := m.hold, m.refuse
	m.writes++
	requested := r.Topics[0].Partitions[0]
	key := share.Key{Topic: r.Topics[0].TopicID, Partition: requested.Partition}
	if refuse == 0 {
		if m.states == nil {
			m.states = map[share.Key]*memoryState{}
		}
		s := m.states[key]
		if s == nil {
			s = &memoryState{ranges: map[int64]kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{}}
			m.states[key] = s
		}
		s.start = requested.StartOffset
		for _, b := range requested.StateBatches {
			for o := b.FirstOffset; o <= b.LastOffset; o++ {
				s.ranges[o] = b
			}
		}
		for o := range s.ranges {
			if o < s.start {
				delete(s.ranges, o)
			}
		}
	}
	m.mu.Unlock()
	response := func() {
		row := kmsg.NewWriteShareGroupStateResponseTopicPartition()
		row.Partition, row.ErrorCode = key.Partition, refuse
		resp := kmsg.NewPtrWriteShareGroupStateResponse()
		resp.Topics = []kmsg.WriteShareGroupStateResponseTopic{{TopicID: key.Topic,
			Partitions: []kmsg.WriteShareGroupStateResponseTopicPartition{row}}}
		done(resp)
	}
	if hold == nil {
		response()
		return
	}
	go func() {
		<-hold
		response()
	}()
}

// shareBroker is a broker with share groups that begin at the earliest offset.
type shareBroker struct {
	*dataBroker
	states   *memoryStates
	settings share.Settings
	topic    [16]byte
}

// sharing runs a test in virtual time, with a topic t that has two partitions.
func sharing(t *testing.T, test func(t *testing.T, b *shareBroker)) {
	t.Helper()
	bubble(t, func(t *testing.T, d *dataBroker) {
		b := &shareBroker{dataBroker: d, states: &memoryStates{}, settings: share.Settings{
			Reset: share.Reset{Earliest: true},
			Rules: share.Rules{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxInFlight: 2000, Renewals: true}}}
		settings := func(string) *share.Settings { s := b.settings; return &s }
		b.h.SharePartitions = share.NewService(b.states, nil, settings, 10)
		b.topic = b.create("t", 2)
		test(t, b)
		b.h.SharePartitions.Close()
	})
}

// asks builds a ShareFetch of group g. The list of partitions may be empty.
func (b *shareBroker) asks(member string, epoch int32, partitions ...int32) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	group := "g"
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &member, epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 500, 1, 1<<20, 500, 500
	if len(partitions) > 0 {
		t := kmsg.ShareFetchRequestTopic{TopicID: b.topic}
		for _, n := range partitions {
			t.Partitions = append(t.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: n})
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// acknowledges builds a ShareAcknowledge for partition 0.
func (b *shareBroker) acknowledges(member string, epoch int32, first, last int64, types ...int8,
) *kmsg.ShareAcknowledgeRequest {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	group := "g"
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &member, epoch
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: b.topic,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}}}}}}
	return req
}

// shared formats a response: for each partition its errors, the batches and what was acquired of them.
func shared(t testing.TB, resp *kmsg.ShareFetchResponse) string {
	t.Helper()
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode).Error()
	}
	var s []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			row := fmt.Sprintf("%d:", p.Partition)
			if p.ErrorCode != 0 {
				row += kerr.TypedErrorForCode(p.ErrorCode).Message
			}
			if p.AcknowledgeErrorCode != 0 {
				row += " ack " + kerr.TypedErrorForCode(p.AcknowledgeErrorCode).Message
			}
			if len(p.Records) > 0 {
				row += fmt.Sprint(batches(t, p.Records))
			}
			for _, a := range p.AcquiredRecords {
				row += fmt.Sprintf(" %d-%d*%d", a.FirstOffset, a.LastOffset, a.DeliveryCount)
			}
			s = append(s, row)
		}
	}
	return strings.Join(s, ", ")
}

// describeShareFetch names a request in a failure message.
func describeShareFetch(req *kmsg.ShareFetchRequest) string {
	return fmt.Sprintf("ShareFetch v%d of member %q at session epoch %d", req.Version, shownText(req.MemberID),
		req.ShareSessionEpoch)
}

// fetches sends a ShareFetch and checks its response. want has the form that shared returns.
func (b *shareBroker) fetches(v int16, req *kmsg.ShareFetchRequest, want string) {
	b.t.Helper()
	got := shared(b.t, do[*kmsg.ShareFetchResponse](b.client, v, req))
	expect.Equal(b.t, "batches and acquired records of "+describeShareFetch(req), got, want)
}

// acked sends a ShareAcknowledge, and checks the error of the request or else of its partition.
func (b *shareBroker) acked(v int16, req *kmsg.ShareAcknowledgeRequest, want *kerr.Error) {
	b.t.Helper()
	resp := do[*kmsg.ShareAcknowledgeResponse](b.client, v, req)
	code := resp.ErrorCode
	if code == 0 && len(resp.Topics) > 0 {
		code = resp.Topics[0].Partitions[0].ErrorCode
	}
	what := fmt.Sprintf("ShareAcknowledge v%d of member %q at session epoch %d", v, *req.MemberID, req.ShareSessionEpoch)
	expect.ErrorCode(b.t, what, code, want)
}
