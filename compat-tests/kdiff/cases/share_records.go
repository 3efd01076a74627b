package cases

import (
	"encoding/base64"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// shareReader is a member of a share group that reads partition 0 of a topic. The group has no coordinator: the case
// initializes its state as a coordinator would, so that only the delivery of records is compared.
type shareReader struct {
	t             *diff.T
	c             *diff.Conn
	v             int16
	topic         kit.Topic
	group, member string
	epoch         int32
}

// readers returns a member of a new group that starts at offset 0. settings are the group's.
func readers(t *diff.T, v int16, settings ...string) *shareReader {
	s := &shareReader{t: t, c: t.Dial(), v: v, group: t.Name("g"), member: t.UUID("m1")}
	s.topic = kit.SettledTopic(t, s.c, "t", 1)
	t.Quiet(func() {
		for _, set := range settings {
			diff.Do(s.c, "setting", 1, alter(32, s.group, opSet, set))
		}
		settle(t)
		s.begin(s.topic)
	})
	return s
}

// begin initializes the state of a share partition.
func (s *shareReader) begin(topic kit.Topic) {
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = s.group
	req.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: topic.ID,
		Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}}}}
	s.t.Until("state made", 15*time.Second, func() bool {
		diff.Do(s.c, "coordinator", 6,
			kit.FindCoordinator(2, s.group+":"+base64.RawURLEncoding.EncodeToString(topic.ID[:])+":0"))
		return diff.Do(s.c, "begin", 0, req).Topics[0].Partitions[0].ErrorCode == 0
	})
}

// other returns another member of the group, on a connection of its own.
func (s *shareReader) other(name string) *shareReader {
	o := *s
	o.c, o.member, o.epoch = s.t.Dial(), s.t.UUID(name), 0
	return &o
}

// fetch fetches within the member's session, and opens it the first time.
func (s *shareReader) fetch(label string, changes ...func(*kmsg.ShareFetchRequest)) *kmsg.ShareFetchResponse {
	topic := s.topic
	if s.epoch > 0 {
		topic = kit.Topic{}
	}
	req := kit.FetchShare(s.group, s.member, s.epoch, topic, 0)
	req.MaxWaitMillis = 1000
	for _, change := range changes {
		change(req)
	}
	s.epoch++
	return diff.Do(s.c, label, s.v, req)
}

func (s *shareReader) ack(label string, first, last int64, types ...int8) {
	diff.Do(s.c, label, s.v, kit.Acknowledge(s.group, s.member, s.epoch, s.topic, 0, first, last, types...))
	s.epoch++
}

// with acknowledges within a fetch.
func (s *shareReader) with(first, last int64, types ...int8) func(*kmsg.ShareFetchRequest) {
	return func(r *kmsg.ShareFetchRequest) {
		r.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}}}}}}
	}
}

func atMost(records int32) func(*kmsg.ShareFetchRequest) {
	return func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.BatchSize = records, records }
}

func exactly(records int32) func(*kmsg.ShareFetchRequest) {
	return func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.ShareAcquireMode = records, 1 }
}

// shareRecords covers how records are handed out to share groups.
func shareRecords(l *diff.List) {
	both := diff.Range(1, 2)
	l.Each("SHARE/records/batches", "SHARE-05 SHARE-16", both, func(t *diff.T, v int16) {
		s := readers(t, v)
		for range 3 {
			kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b", "c", "d"))
		}
		s.fetch("two batches for five", atMost(5))
		s.fetch("the third", atMost(1))
		s.ack("release", 0, 11, 2)
		s.fetch("as they were acquired", atMost(2))
		s.ack("some", 0, 3, 1, 2, 2, 1)
		s.fetch("what is left", atMost(2))
		s.fetch("acknowledge and fetch", s.with(4, 7, 1))
	})
	l.Add("SHARE/records/exactly", "SHARE-16", func(t *diff.T) {
		s := readers(t, 2)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b", "c", "d"), kit.Values(t, "e", "f"))
		s.fetch("three", exactly(3))
		s.fetch("two", exactly(2))
		s.ack("release", 0, 4, 2)
		s.fetch("four", exactly(4))
		s.fetch("the rest", exactly(9))
	})
	l.Add("SHARE/records/often_delivered", "SHARE-05", func(t *diff.T) {
		s := readers(t, 1)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b", "c", "d", "e", "f", "g", "h"))
		for range 14 {
			got := s.fetch("fetch")
			if len(got.Topics) == 0 || len(got.Topics[0].Partitions[0].AcquiredRecords) == 0 {
				break
			}
			all := got.Topics[0].Partitions[0].AcquiredRecords
			for _, a := range all {
				s.ack("release", a.FirstOffset, a.LastOffset, 2)
			}
		}
	})
	l.Each("SHARE/records/acknowledgements", "SHARE-14 SHARE-15", both, func(t *diff.T, v int16) {
		s := readers(t, v)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b", "c", "d"))
		s.fetch("fetch")
		o := s.other("m2")
		o.fetch("nothing for the other", func(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 100 })
		o.ack("somebody else's", 0, 0, 1)
		s.ack("last before first", 1, 0, 1)
		s.ack("no types", 0, 1)
		s.ack("too few types", 0, 2, 1, 1)
		s.ack("a bad type", 0, 0, 5)
		s.ack("renew without saying so", 0, 0, 4)
		s.ack("beyond the end", 3, 4, 1)
		s.ack("a gap and a rejected one", 0, 1, 0, 3)
		s.ack("again", 0, 1, 1)
		s.ack("partly again", 1, 2, 1)
		s.ack("the rest", 2, 3, 1)
		s.ack("when nothing is in flight", 4, 4, 1)
		s.fetch("in a fetch, refused", s.with(9, 9, 1), func(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 100 })
	})
	l.Add("SHARE/records/renew", "SHARE-17", func(t *diff.T) {
		s := readers(t, 2)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b"))
		s.fetch("fetch")
		renews := func(r *kmsg.ShareFetchRequest) { r.IsRenewAck = true }
		s.fetch("with something to fetch", s.with(0, 1, 4), renews)
		s.epoch--
		quiet := func(r *kmsg.ShareFetchRequest) { r.MaxBytes, r.MinBytes, r.MaxRecords, r.MaxWaitMillis = 0, 0, 0, 0 }
		s.fetch("renew", s.with(0, 1, 4), renews, quiet)
		req := kit.Acknowledge(s.group, s.member, s.epoch, s.topic, 0, 0, 1, 4, 1)
		req.IsRenewAck = true
		diff.Do(s.c, "renew one, accept one", 2, req)
	})
	l.Each("SHARE/records/transactions", "SHARE-09", diff.Range(1, 2), func(t *diff.T, v int16) {
		settings := []string{}
		if v == 2 {
			settings = append(settings, "share.isolation.level=read_committed")
		}
		s := readers(t, v, settings...)
		x := t.Name("x")
		for i, commit := range []bool{false, true, false} {
			p := kit.NewProducer(t, s.c, x)
			t.Quiet(func() { diff.Do(s.c, "add", 3, kit.AddPartitions(x, p, s.topic.Name, 0)) })
			kit.FillTxn(t, s.c, x, s.topic, 0, kit.Values(t, "a", "b").InTxn(p, 0))
			t.Quiet(func() { diff.Do(s.c, "end", 3, kit.End(x, p, commit)) })
			t.Until("marker", 10*time.Second, func() bool {
				end := diff.Do(s.c, "end offset", 7, kit.ListOffsets(s.topic, 0, -1))
				return end.Topics[0].Partitions[0].Offset == int64(3*(i+1))
			})
		}
		s.fetch("fetch")
	})
	l.Each("SHARE/records/sessions", "SHARE-10 SHARE-11 SHARE-19", both, func(t *diff.T, v int16) {
		s := readers(t, v)
		second := kit.SettledTopic(t, s.c, "u", 1)
		t.Quiet(func() { s.begin(second) })
		short := func(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 200 }
		s.fetch("open", short)
		s.fetch("add a topic", short, func(r *kmsg.ShareFetchRequest) {
			r.Topics = kit.FetchShare(s.group, s.member, 0, second, 0).Topics
		})
		s.fetch("nothing new", short)
		kit.Fill(t, s.c, second, 0, kit.Values(t, "a"))
		s.fetch("a record")
		s.fetch("forget it", short, func(r *kmsg.ShareFetchRequest) {
			r.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: second.ID, Partitions: []int32{0}}}
		})
		s.fetch("no records wanted", func(r *kmsg.ShareFetchRequest) { r.MaxRecords = 0 })
		s.fetch("no bytes wanted", func(r *kmsg.ShareFetchRequest) { r.MaxBytes = 0 })
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a"))
		s.fetch("a record of the other")
		s.epoch = -1
		s.fetch("close", s.with(0, 0, 1))
		s.epoch = 0
		s.fetch("acknowledge while opening", s.with(0, 0, 1))
		s.epoch = 0
		s.fetch("open again", short)
		s.epoch = 0
		s.fetch("and again", short)
	})
	l.Add("SHARE/records/log_start", "SHARE-20", func(t *diff.T) {
		s := readers(t, 1)
		for range 3 {
			kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a", "b"))
		}
		t.Quiet(func() { diff.Do(s.c, "delete", 2, kit.DeleteRecords(s.topic, 0, 3)) })
		t.Until("after the log's start has moved", 10*time.Second, func() bool {
			got := s.fetch("fetch")
			return len(got.Topics) > 0 && len(got.Topics[0].Partitions[0].AcquiredRecords) > 0
		})
		s.ack("accept", 3, 5, 1)
	})
	l.Add("SHARE/records/errors", "SHARE-03", func(t *diff.T) {
		s := readers(t, 1)
		req := kit.FetchShare(s.group, s.member, 0, s.topic, 7)
		diff.Do(s.c, "no such partition", 1, req)
		diff.Do(s.c, "acknowledge there", 1, kit.Acknowledge(s.group, s.member, 1, s.topic, 7, 0, 0, 1))
		diff.Do(s.c, "acknowledge without a fetch", 1, kit.Acknowledge(s.group, s.member, 2, s.topic, 0, 0, 0, 1))
		diff.Do(s.c, "acknowledge nothing", 1, func() *kmsg.ShareAcknowledgeRequest {
			r := kit.Acknowledge(s.group, s.member, 3, s.topic, 0, 0, 0, 1)
			r.Topics[0].Partitions[0].AcknowledgementBatches = nil
			return r
		}())
		diff.Do(s.c, "acknowledge an unknown topic", 1,
			kit.Acknowledge(s.group, s.member, 4, kit.Topic{ID: t.RawUUID("none")}, 0, 0, 0, 1))
		for _, member := range []string{"", "0123456789012345678901234567890123456"} {
			diff.Do(s.c, "member "+member, 1, kit.FetchShare(s.group, member, 0, s.topic, 0))
			diff.Do(s.c, "member "+member, 1, kit.Acknowledge(s.group, member, 1, s.topic, 0, 0, 0, 1))
		}
	})
	l.Add("SHARE/records/min_bytes", "SHARE-16", func(t *diff.T) {
		s := readers(t, 1)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "a"))
		want := func(r *kmsg.ShareFetchRequest) { r.MinBytes = 100_000 }
		s.fetch("too few, after the wait", want)
		kit.Fill(t, s.c, s.topic, 0, kit.Values(t, "b"))
		s.fetch("one byte is enough")
	})
	for name, copies := range map[string]string{"with_records": "true", "without_records": "false"} {
		l.Add("SHARE/dead_letters/"+name, "SHARE-25 CFGG-03", func(t *diff.T) {
			dead := kit.SettledTopic(t, t.Dial(), "dlq.t", 1, "errors.deadletterqueue.group.enable=true")
			s := readers(t, 1, "errors.deadletterqueue.topic.name="+dead.Name, "share.delivery.count.limit=2",
				"errors.deadletterqueue.copy.record.enable="+copies)
			kit.Fill(t, s.c, s.topic, 0, kit.Pairs(t, "k", "rejected", "k", "released", "k", "accepted"),
				kit.Values(t, "another").Compressed(1))
			letters := func(n int64) { // each comes in a batch of its own, if there is time for it
				t.Until("letters", 20*time.Second, func() bool {
					return diff.Do(s.c, "end", 7, kit.ListOffsets(dead, 0, -1)).Topics[0].Partitions[0].Offset == n
				})
			}
			s.fetch("fetch")
			s.ack("reject, release, accept", 0, 2, 3, 2, 1)
			letters(1)
			s.fetch("the released one again")
			s.ack("release again", 1, 1, 2)
			letters(2)
			s.ack("reject", 3, 3, 3)
			letters(3)
			diff.Do(s.c, "letters", 12, kit.Fetch(dead, 0, 0))
		})
	}
}
