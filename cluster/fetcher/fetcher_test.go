package fetcher

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/storage"
)

// TestScenarios runs the scripts in testdata on a fetcher that is connected. They play the leader and the logs. After
// each line they show the work that it gives and the requests that are sent; ";" puts several commands before that.
//
//	follow PARTITION@OFFSET ... [epoch=1] [last=0] [start=0] [unconfirmed=0] [throttled=yes]      unfollow PARTITION
//	answer [session=5] [error=CODE] [, PARTITION [records=BYTES] [hw=] [error=CODE] [diverges=EPOCH/END]] ...
//	offset PARTITION@OFFSET [epoch=] [error=CODE]      answers a ListOffsets
//	done PARTITION@OFFSET [start=0] [fails=full|broken|fenced]      its last work is done, and its log ends there
//	tick MILLIS      quota BYTES_PER_SECOND      disconnect      connect
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver { return newDriver(t).run })
}

// driver runs a fetcher by hand.
type driver struct {
	t           *testing.T
	f           *Fetcher
	now, wakeAt int64
	work        map[Key]Work // the last of each partition
	events      scenario.Events
}

func newDriver(t *testing.T) *driver {
	d := &driver{t: t, now: 1000, work: map[Key]Work{}, f: New(Config{
		Self: 2, Leader: 1, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 100, ResponseMaxBytes: 1000, BackoffMillis: 100,
		BrokerEpoch: func() int64 { return 7 }, Quota: &replica.ReplicationQuota{},
	})}
	d.f.Connect()
	return d
}

// topicID returns a topic's id, which is its name.
func topicID(name string) (id metadata.TopicID) {
	copy(id[:], name)
	return id
}

func nameOf(topic metadata.TopicID, partition int32) string {
	return fmt.Sprintf("%s-%d", strings.TrimRight(string(topic[:]), "\x00"), partition)
}

// place parses TOPIC-PARTITION and TOPIC-PARTITION@OFFSET.
func (d *driver) place(word string) (tp storage.TopicPartition, key Key, offset int64) {
	if n, err := fmt.Sscanf(word, "%1s-%d@%d", &tp.Topic, &tp.Partition, &offset); n < 2 {
		d.t.Fatalf("parsing the partition %q: %v", word, err)
	}
	return tp, KeyOf(topicID(tp.Topic), tp.Partition), offset
}

func (d *driver) errorCode(c scenario.Command) int16 {
	name := c.Text("error", "")
	for code := int16(-1); name != ""; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Message == name {
			return code
		} else if code > 1000 {
			d.t.Fatalf("unknown error %s", name)
		}
	}
	return 0
}

var failures = map[string]error{"full": storage.ErrNoSpace, "broken": storage.ErrStorage,
	"fenced": replica.ErrFencedLeaderEpoch}

func (d *driver) run(line string) []string {
	for command := range strings.SplitSeq(line, ";") {
		parts := strings.Split(command, ",")
		d.command(scenario.Parse(d.t, parts[0]), parts[1:])
	}
	d.send("")
	return d.events.Take()
}

func (d *driver) command(c scenario.Command, rows []string) {
	switch c.Verb {
	case "follow":
		for _, w := range c.Words {
			tp, key, offset := d.place(w)
			d.f.follow(tp, key.topic, position{leaderEpoch: int32(c.Int("epoch", 1)), offset: offset,
				logStart: c.Int("start", 0), lastFetchedEpoch: int32(c.Int("last", 0)), unconfirmed: c.Int("unconfirmed", 0)},
				c.Text("throttled", "") != "")
		}
	case "unfollow":
		_, key, _ := d.place(c.Words[0])
		if d.f.Unfollow(key); d.f.Empty() {
			d.events.Add("follows nothing")
		}
	case "answer":
		resp := &kmsg.FetchResponse{Version: fetchVersion, SessionID: int32(c.Int("session", 5)), ErrorCode: d.errorCode(c)}
		for _, row := range rows {
			resp.Topics = append(resp.Topics, d.row(scenario.Parse(d.t, row)))
		}
		d.answered(d.f.HandleResponse(d.now, resp.AppendTo(nil), nil))
	case "offset":
		tp, _, offset := d.place(c.Words[0])
		resp := &kmsg.ListOffsetsResponse{Version: listOffsetsVersion, Topics: []kmsg.ListOffsetsResponseTopic{{
			Topic: tp.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: tp.Partition,
				ErrorCode: d.errorCode(c), Offset: offset, LeaderEpoch: int32(c.Int("epoch", 1))}}}}}
		if d.f.awaitsLookupResponse() {
			d.answered(d.f.HandleResponse(d.now, resp.AppendTo(nil), nil))
		} else {
			d.answered(d.f.handleLookupResponse(d.now, resp, nil))
		}
	case "done":
		_, key, offset := d.place(c.Words[0])
		w := d.work[key]
		at := replica.FollowerPosition{LeaderEpoch: w.leaderEpoch, Offset: offset, LogStart: c.Int("start", 0)}
		if err := d.f.Report(d.now, &w, at, true, failures[c.Text("fails", "")]); err != nil {
			d.events.Add("logs: %v", err)
		}
	case "tick":
		d.send("")
		for millis := range c.Number(0) {
			d.now++
			if wakeAt := d.wakeAt; d.send(fmt.Sprintf("%dms later: ", millis+1)) && wakeAt != d.now {
				d.t.Fatalf("wake-up time before the request at %d: got %d, want that time", d.now, wakeAt)
			}
		}
	case "quota":
		d.f.cfg.Quota.SetRate(c.Number(0))
	case "disconnect":
		d.events.Add("connect in %dms", d.f.Disconnect(d.now)-d.now)
	case "connect":
		d.f.Connect()
	default:
		d.t.Fatalf("unknown command %q", c.Verb)
	}
}

// row returns one partition of a fetch's answer.
func (d *driver) row(c scenario.Command) kmsg.FetchResponseTopic {
	_, key, _ := d.place(c.Verb)
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.ErrorCode, p.HighWatermark = key.partition, d.errorCode(c), c.Int("hw", 0)
	p.RecordBatches = make([]byte, c.Int("records", 0))
	fmt.Sscanf(c.Text("diverges", ""), "%d/%d", &p.DivergingEpoch.Epoch, &p.DivergingEpoch.EndOffset)
	return kmsg.FetchResponseTopic{TopicID: key.topic, Partitions: []kmsg.FetchResponseTopicPartition{p}}
}

func (d *driver) answered(work []Work, err error) {
	if err != nil {
		d.events.Add("close the connection: %v", err)
	}
	for _, w := range work {
		d.work[w.Key()] = w.Done()
		name := nameOf(w.key.topic, w.key.partition)
		if end, ok := w.Diverging(); ok {
			d.events.Add("%s: cut to %d/%d", name, end.Epoch, end.EndOffset)
		} else if offset, ok := w.StartAt(); ok {
			d.events.Add("%s: start again at %d", name, offset)
		} else if w.CorruptEpoch() {
			d.events.Add("%s: truncate corrupt epochs", name)
		} else if w.Moves() {
			d.events.Add("%s: append %d bytes, high watermark %d", name, len(w.records), w.highWatermark)
		} else {
			d.events.Add("%s: high watermark %d", name, w.highWatermark)
		}
	}
}

// send shows the requests that are due, and reports whether there are any.
func (d *driver) send(prefix string) (sent bool) {
	for ; ; sent = true {
		var req kmsg.Request
		switch req, d.wakeAt = d.f.Next(d.now); r := req.(type) {
		case *kmsg.FetchRequest:
			d.events.Add("%s%s", prefix, d.fetchText(r))
		case *kmsg.ListOffsetsRequest:
			p := r.Topics[0].Partitions[0]
			d.events.Add("%slist offsets: %s-%d at time %d", prefix, r.Topics[0].Topic, p.Partition, p.Timestamp)
		default:
			return sent
		}
	}
}

// fetchText shows a fetch: SESSION/EPOCH, how long it may wait, and its partitions.
func (d *driver) fetchText(r *kmsg.FetchRequest) string {
	expect.Equal(d.t, "replica ID of the fetch", r.ReplicaState.ID, 2)
	expect.Equal(d.t, "broker epoch of the fetch", r.ReplicaState.Epoch, 7)
	expect.Equal(d.t, "MinBytes of the fetch", r.MinBytes, 1)
	expect.Equal(d.t, "MaxBytes of the fetch", r.MaxBytes, 1000)
	if r.Version < 15 {
		d.t.Errorf("version of the fetch: got %d, want at least 15", r.Version)
	}

	text := fmt.Sprintf("fetch %d/%d wait=%d", r.SessionID, r.SessionEpoch, r.MaxWaitMillis)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			expect.Equal(d.t, "PartitionMaxBytes of "+nameOf(t.TopicID, p.Partition), p.PartitionMaxBytes, 100)
			text += fmt.Sprintf(" %s@%d", nameOf(t.TopicID, p.Partition), p.FetchOffset)
			if p.CurrentLeaderEpoch != 1 {
				text += fmt.Sprintf(" epoch=%d", p.CurrentLeaderEpoch)
			}
			if p.LogStartOffset != 0 {
				text += fmt.Sprintf(" start=%d", p.LogStartOffset)
			}
			if _, unconfirmed := replica.DecodeOwnFields(p.ReplicaDirectoryID); unconfirmed != 0 {
				text += fmt.Sprintf(" unconfirmed=%d", unconfirmed)
			}
		}
	}
	for _, t := range r.ForgottenTopics {
		for _, p := range t.Partitions {
			text += " forget " + nameOf(t.TopicID, p)
		}
	}
	return text
}

// Requests with many topics are built like small ones, though topics are found in a map.
func TestFetcher_groups_the_partitions_of_many_topics_by_topic(t *testing.T) {
	f := newDriver(t).f
	const topics = 100
	for p := range int32(2) {
		for i := range topics {
			name := fmt.Sprintf("t%03d", i)
			f.follow(storage.TopicPartition{Topic: name, Partition: p}, topicID(name), position{offset: int64(i)}, false)
		}
	}

	now := int64(0)
	for round := range 2 { // the second round reuses the memory of the first
		req, _ := f.Next(now)
		r := req.(*kmsg.FetchRequest)
		expect.RequireEqual(t, fmt.Sprintf("round %d: topics", round), len(r.Topics), topics)
		for i, rt := range r.Topics {
			of := fmt.Sprintf("round %d, topic %d: ", round, i)
			expect.RequireEqual(t, of+"ID", rt.TopicID, topicID(fmt.Sprintf("t%03d", i)))
			expect.RequireEqual(t, of+"partitions", len(rt.Partitions), 2)
			expect.RequireEqual(t, of+"second partition", rt.Partitions[1].Partition, 1)
			expect.RequireEqual(t, of+"its fetch offset", rt.Partitions[1].FetchOffset, int64(i))
		}
		now = f.Disconnect(now)
		f.Connect()
	}
}
