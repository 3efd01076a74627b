package sharing

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// memberTimeout is a member's request timeout.
const memberTimeout = 10 * events.Second

// member is a consumer in a share group. It fetches, processes and acknowledges records in a loop.
type member struct {
	w        *world
	group    string
	name     string
	sessions [brokers]*session
}

// session is a member's share session at a broker. It ends with its connection.
type session struct {
	conn  *clients.Conn
	epoch int32 // the share session epoch of the next request
}

// nextEpoch returns the epoch for a request.
func (s *session) nextEpoch() int32 {
	s.epoch++
	return s.epoch - 1
}

// session returns the member's session at a broker, or begins one.
func (m *member) session(b *broker) *session {
	if s := m.sessions[b.id]; s != nil && !s.conn.Broken() {
		return s
	}
	w := m.w
	cn := w.NewConn(fmt.Sprint("connection ", len(w.conns)), clients.Route{Prompt: true})
	cn.Socket, b.conns, w.conns[cn.Client] = b.server.Accept(cn, false), append(b.conns, cn), cn
	m.sessions[b.id] = &session{conn: cn}
	return m.sessions[b.id]
}

// fetch fetches from one of the partitions.
func (m *member) fetch() {
	w := m.w
	k := keyOf(m.group, w.Rand.Int32N(dataPartitions))
	b := w.brokers[w.data[k.partition].leader]
	if b.Dead || !w.truth[k].initialized {
		m.pause()
		return
	}
	s, req := m.session(b), kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, &m.group, &m.name, s.nextEpoch()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(w.Between(1, 500)), 1, int32(w.Between(1, 500))
	req.MaxRecords, req.BatchSize = int32(w.Between(1, 20)), 10
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: int32(k.partition)}}}}
	req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: topicID,
		Partitions: []int32{int32(k.partition+1) % dataPartitions}}}
	s.conn.Request(req, memberTimeout, func(r kmsg.Response, err error) {
		resp := r.(*kmsg.ShareFetchResponse)
		got := deliveries(resp)
		switch {
		case err != nil || resp.ErrorCode != 0:
			s.conn.Cut()
			m.pause()
		case len(got) == 0, !w.Healing && w.Chance(0.03): // the member dies, and the broker doesn't notice
			m.pause()
		default:
			work := w.Between(events.Millisecond, 800*events.Millisecond)
			if w.Healing {
				work /= 20
			}
			w.After(work, "acknowledge", func() {
				for _, d := range got {
					m.acknowledge(s, k, d)
				}
				m.pause()
			})
		}
	})
}

// deliveries returns the records that a response for one partition delivers.
func deliveries(resp *kmsg.ShareFetchResponse) (all []share.Delivery) {
	for _, t := range resp.Topics {
		for _, a := range t.Partitions[0].AcquiredRecords {
			all = append(all, share.Delivery{First: a.FirstOffset, Last: a.LastOffset, Deliveries: a.DeliveryCount})
		}
	}
	return all
}

func (m *member) pause() {
	m.w.After(m.w.Between(events.Millisecond, 100*events.Millisecond), "fetch", m.fetch)
}

// acknowledge acknowledges delivered records.
func (m *member) acknowledge(s *session, k partitionKey, d share.Delivery) {
	kind := share.Accept
	switch x := m.w.Rand.Float64(); {
	case m.w.Healing:
	case x < 0.05:
		return
	case x < 0.2:
		kind = share.Release
	case x < 0.25:
		kind = share.Reject
	}
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: int32(k.partition)}
	p.AcknowledgementBatches = []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: d.First,
		LastOffset: d.Last, AcknowledgeTypes: []int8{kind}}}
	s.conn.Send(&kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: &m.group, MemberID: &m.name, ShareSessionEpoch: s.nextEpoch(),
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topicID,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}, memberTimeout, func([]byte, error) {})
}
