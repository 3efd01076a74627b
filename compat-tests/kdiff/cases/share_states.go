package cases

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// shareStates covers the share coordinator, which only brokers talk to.
func shareStates(l *diff.List) {
	l.Each("SHST/life", "SHARE-21", diff.Versions(0, 1), func(t *diff.T, v int16) {
		s := newShareState(t)
		s.summary("nothing", v)
		s.write("uninitialized", v, 0, 0, 0, 0)
		s.read("uninitialized", 0)
		s.initialize("begin", 0, -1)
		s.summary("begun", v)
		s.read("leader", 3)
		s.summary("led", v)
		s.write("first", v, 0, 3, 10, 0, "10-12:0:1", "13-15:2:1")
		s.write("second", v, 0, 3, 13, 3, "16-16:4:2")
		s.summary("written", v)
		s.read("new leader", 4)
		s.read("the same leader", 4)
		s.remove("delete")
		s.remove("delete again")
		s.summary("deleted", v)
		s.read("deleted", 5)
		s.initialize("anew", 1, 7)
		s.summary("anew", v)
		s.read("anew", 0)
	})
	l.Add("SHST/epochs", "SHARE-21", func(t *diff.T) {
		s := newShareState(t)
		s.initialize("begin", 5, 100)
		s.initialize("earlier state", 4, 100)
		s.initialize("same state", 5, 50)
		s.read("leader", 7)
		s.read("earlier leader", 6)
		s.write("earlier leader", 1, 5, 6, 101, 0)
		s.write("earlier state", 1, 4, 7, 101, 0)
		s.write("later leader", 1, 5, 9, 102, 0)
		s.write("later state", 1, 6, 7, 103, 0)
		s.summary("before", 1)
		s.initialize("reset", 8, 20)
		s.summary("reset", 1)
		s.write("state before the reset", 1, 6, 7, 104, 0)
		s.write("leader before the reset", 1, 8, 6, 104, 0)
		s.write("after the reset", 1, 8, 7, 30, 0)
		s.read("after the reset", 7)
	})
	bad := map[string]func(s *shareState){
		"no_group":  func(s *shareState) { s.key.Group = "" },
		"no_topics": func(s *shareState) { s.topics = 0 },
		"no_partitions": func(s *shareState) {
			s.partitions = nil
		},
		"negative_partition": func(s *shareState) { s.partitions = []int32{-1} },
		"missing_partition":  func(s *shareState) { s.partitions = []int32{2} },
		"missing_topic":      func(s *shareState) { s.key.TopicID = s.t.RawUUID("none") },
		"zero_topic":         func(s *shareState) { s.key.TopicID = [16]byte{} },
		"two_partitions":     func(s *shareState) { s.partitions = []int32{1, 0} },
		"partition_twice":    func(s *shareState) { s.partitions = []int32{0, 0} },
		"topic_twice":        func(s *shareState) { s.topics = 2 },
	}
	for name, change := range bad {
		l.Add("SHST/request/"+name, "SHARE-21", func(t *diff.T) {
			s := newShareState(t)
			change(s)
			s.initialize("initialize", 0, 10)
			s.read("read", 0)
			s.write("write", 1, 0, 0, 11, 1, "12-13:2:1")
			s.summary("summary", 1)
			s.read("read again", 0)
			s.remove("delete")
		})
	}
	l.Add("SHST/negative_epochs", "SHARE-21", func(t *diff.T) {
		s := newShareState(t)
		s.initialize("no state epoch", -1, 10)
		s.initialize("begin", 0, -5)
		s.read("no leader epoch", -1)
		s.write("no leader epoch", 1, 0, -1, 11, 0)
		s.write("no state epoch", 1, -1, 0, 11, 0)
		s.summary("summary", 1)
	})
	l.Add("SHST/start_offsets", "SHARE-21", func(t *diff.T) {
		s := newShareState(t)
		s.initialize("begin", 0, 10)
		for i, w := range []struct {
			start int64
			count int32
		}{{10, 3}, {10, 2}, {10, -1}, {9, 7}, {-1, 5}, {12, 1}, {12, -1}, {11, 9}, {14, -1}, {14, 4}} {
			label := fmt.Sprintf("%d: start %d, complete %d", i, w.start, w.count)
			s.write(label, 1, 0, 0, w.start, w.count, "10-20:2:1")
			s.summary(label, 1)
		}
		s.read("read", 0)
	})
	batches := map[string][]string{
		"same":             {"10-19:0:1 10-19:0:1"},
		"neighbours":       {"10-14:2:1 15-19:2:1"},
		"neighbours_later": {"10-14:2:1", "15-19:2:1", "20-29:2:2"},
		"gap":              {"10-14:2:1", "16-19:2:1"},
		"inside_later":     {"10-29:0:1", "15-19:2:1"},
		"inside_earlier":   {"10-29:0:2", "15-19:2:1"},
		"around":           {"15-19:2:1", "10-29:0:1"},
		"end_later":        {"10-29:0:1", "20-39:0:2"},
		"end_earlier":      {"10-29:0:2", "20-39:0:1"},
		"begin_aligned":    {"10-29:0:1", "10-14:4:1", "10-12:0:2"},
		"last_aligned":     {"10-29:0:1", "25-29:4:1", "27-29:0:2"},
		"states":           {"10-19:0:1", "10-19:2:1", "10-19:4:1", "10-19:0:1"},
		"one_by_one":       {"10-19:0:1", "11-11:2:1", "13-13:2:1", "12-12:2:1", "10-10:2:1"},
		"unsorted":         {"30-39:2:1 10-19:2:1 20-29:0:1"},
		"below_start":      {"1-5:2:1 3-12:0:1"},
		"many":             {"10-99:0:1", "20-29:2:1 40-49:2:1 60-69:4:1", "25-64:0:2", "30-59:2:2"},
	}
	for name, writes := range batches {
		l.Add("SHST/batches/"+name, "SHARE-04 SHARE-21", func(t *diff.T) {
			s := newShareState(t)
			s.initialize("begin", 0, 10)
			for i, w := range writes {
				s.write(fmt.Sprintf("write %d", i), 1, 0, 0, 10, 0, strings.Fields(w)...)
				s.read(fmt.Sprintf("read %d", i), 0)
			}
			s.write("start moves", 1, 0, 0, 13, 0)
			s.read("start moved", 0)
		})
	}
	l.Add("SHST/snapshot", "SHARE-21", func(t *diff.T) {
		s := newShareState(t)
		s.initialize("begin", 0, 0)
		t.Quiet(func() {
			for n := range int64(520) {
				s.write("write", 1, 0, 0, n/2, 0, fmt.Sprintf("%d-%d:%d:1", n, n, n%2*2))
			}
		})
		s.read("read", 1)
		s.summary("summary", 1)
	})
}

// shareState sends the requests for one share partition, or for those that a case specifies.
type shareState struct {
	t   *diff.T
	c   *diff.Conn
	key struct {
		Group   string
		TopicID [16]byte
	}
	// topics is how often the topic appears in a request.
	topics     int
	partitions []int32
}

func newShareState(t *diff.T) *shareState {
	s := &shareState{t: t, c: t.Dial(), topics: 1, partitions: []int32{0}}
	topic := kit.SettledTopic(t, s.c, "t", 2)
	s.key.Group, s.key.TopicID = t.Name("g"), topic.ID
	t.Until("coordinators", 20*time.Second, func() bool {
		for n := range 2 {
			key := fmt.Sprintf("%s:%s:%d", s.key.Group, base64ID(topic.ID), n)
			if resp := diff.Do(s.c, "find", 6, kit.FindCoordinator(2, key)); resp.Coordinators[0].ErrorCode != 0 {
				return false
			}
			req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
			req.GroupID = s.key.Group
			req.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: topic.ID,
				Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: int32(n)}}}}
			if resp := diff.Do(s.c, "summary", 0, req); resp.Topics[0].Partitions[0].ErrorCode != 0 {
				return false
			}
		}
		return true
	})
	return s
}

// rowsOf builds the topics of a request.
func rowsOf[T, P any](s *shareState, topic func(id [16]byte, partitions []P) T,
	row func(partition int32) P) (topics []T) {
	for range s.topics {
		var partitions []P
		for _, p := range s.partitions {
			partitions = append(partitions, row(p))
		}
		topics = append(topics, topic(s.key.TopicID, partitions))
	}
	return topics
}

func (s *shareState) initialize(label string, stateEpoch int32, start int64) {
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = s.key.Group
	req.Topics = rowsOf(s, func(id [16]byte, rows []kmsg.InitializeShareGroupStateRequestTopicPartition) (
		t kmsg.InitializeShareGroupStateRequestTopic) {
		t.TopicID, t.Partitions = id, rows
		return t
	}, func(n int32) (p kmsg.InitializeShareGroupStateRequestTopicPartition) {
		p.Partition, p.StateEpoch, p.StartOffset = n, stateEpoch, start
		return p
	})
	diff.Do(s.c, "initialize, "+label, 0, req)
}

func (s *shareState) read(label string, leaderEpoch int32) {
	req := kmsg.NewPtrReadShareGroupStateRequest()
	req.GroupID = s.key.Group
	req.Topics = rowsOf(s, func(id [16]byte, rows []kmsg.ReadShareGroupStateRequestTopicPartition) (
		t kmsg.ReadShareGroupStateRequestTopic) {
		t.TopicID, t.Partitions = id, rows
		return t
	}, func(n int32) (p kmsg.ReadShareGroupStateRequestTopicPartition) {
		p.Partition, p.LeaderEpoch = n, leaderEpoch
		return p
	})
	diff.Do(s.c, "read, "+label, 0, req)
}

// write sends batches, each written first-last:state:count.
func (s *shareState) write(label string, v int16, stateEpoch, leaderEpoch int32, start int64, complete int32,
	batches ...string) {
	req := kmsg.NewPtrWriteShareGroupStateRequest()
	req.GroupID = s.key.Group
	req.Topics = rowsOf(s, func(id [16]byte, rows []kmsg.WriteShareGroupStateRequestTopicPartition) (
		t kmsg.WriteShareGroupStateRequestTopic) {
		t.TopicID, t.Partitions = id, rows
		return t
	}, func(n int32) (p kmsg.WriteShareGroupStateRequestTopicPartition) {
		p.Partition, p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount = n, stateEpoch, leaderEpoch, start,
			complete
		for _, text := range batches {
			var b kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch
			if _, err := fmt.Sscanf(text, "%d-%d:%d:%d", &b.FirstOffset, &b.LastOffset, &b.DeliveryState,
				&b.DeliveryCount); err != nil {
				panic(err)
			}
			p.StateBatches = append(p.StateBatches, b)
		}
		return p
	})
	diff.Do(s.c, "write, "+label, v, req)
}

func (s *shareState) remove(label string) {
	req := kmsg.NewPtrDeleteShareGroupStateRequest()
	req.GroupID = s.key.Group
	req.Topics = rowsOf(s, func(id [16]byte, rows []kmsg.DeleteShareGroupStateRequestTopicPartition) (
		t kmsg.DeleteShareGroupStateRequestTopic) {
		t.TopicID, t.Partitions = id, rows
		return t
	}, func(n int32) (p kmsg.DeleteShareGroupStateRequestTopicPartition) {
		p.Partition = n
		return p
	})
	diff.Do(s.c, "delete, "+label, 0, req)
}

func (s *shareState) summary(label string, v int16) {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.GroupID = s.key.Group
	req.Topics = rowsOf(s, func(id [16]byte, rows []kmsg.ReadShareGroupStateSummaryRequestTopicPartition) (
		t kmsg.ReadShareGroupStateSummaryRequestTopic) {
		t.TopicID, t.Partitions = id, rows
		return t
	}, func(n int32) (p kmsg.ReadShareGroupStateSummaryRequestTopicPartition) {
		p.Partition = n
		return p
	})
	diff.Do(s.c, "summary, "+label, v, req)
}
