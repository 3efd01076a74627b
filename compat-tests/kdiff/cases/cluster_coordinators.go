package cases

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

const groupKind, transactionKind int8 = 0, 1

// coordinated holds connections to a key's coordinator and to the two other nodes. Each side chooses its own
// coordinators, so reports name the nodes by their role.
type coordinated struct {
	coordinator *diff.Conn
	others      [2]*diff.Conn
}

func coordinatorOf(t *diff.T, kind int8, key string) (at coordinated) {
	id := int32(-1)
	c := t.Dial()
	t.Until("coordinator", 10*time.Second, func() bool {
		resp := diff.Do(c, "find", 2, kit.FindCoordinator(kind, key))
		id = resp.NodeID
		return resp.ErrorCode == 0
	})
	t.Call(id, "the coordinator")
	at.coordinator = t.DialNode(id)
	n := 0
	for _, other := range t.Nodes() {
		if other != id {
			t.Call(other, fmt.Sprint("other ", n+1))
			at.others[n] = t.DialNode(other)
			n++
		}
	}
	return at
}

// each calls send for the two other nodes first, and for the coordinator last.
func (at coordinated) each(send func(c *diff.Conn, node string)) {
	send(at.others[0], "other 1")
	send(at.others[1], "other 2")
	send(at.coordinator, "coordinator")
}

// otherCoordinators covers groups and transactions that another node coordinates.
func otherCoordinators(l *diff.List) {
	for name, kind := range map[string]int8{"group": groupKind, "transaction": transactionKind} {
		l.Each("COORD/find/"+name, "CGRP-01 TXN-01", diff.Range(1, 6), func(t *diff.T, v int16) {
			at := coordinatorOf(t, kind, t.Name("k"))
			at.each(func(c *diff.Conn, node string) { diff.Do(c, node, v, kit.FindCoordinator(kind, t.Name("k"))) })
		})
	}
	groupsElsewhere(l)
	transactionsElsewhere(l)
}

func groupsElsewhere(l *diff.List) {
	l.Each("COORD/join", "CGRP-02", diff.Versions(0, 3, 5, 9), func(t *diff.T, v int16) {
		at := coordinatorOf(t, groupKind, t.Name("g"))
		at.each(func(c *diff.Conn, node string) { diff.Do(c, node, v, kit.Join(t.Name("g"), "nobody")) })
	})
	l.Add("COORD/members", "CGRP-02", func(t *diff.T) {
		at := coordinatorOf(t, groupKind, t.Name("g"))
		m := kit.JoinAndSync(t, at.coordinator, t.Name("g"))
		at.each(func(c *diff.Conn, node string) {
			for _, v := range []int16{0, 3, 5} {
				diff.Do(c, fmt.Sprintf("%s, sync v%d", node, v), v, kit.Sync(m))
			}
			for _, v := range []int16{0, 3, 4} {
				diff.Do(c, fmt.Sprintf("%s, heartbeat v%d", node, v), v, kit.Beat(m))
			}
			for _, v := range []int16{0, 1, 3, 5} {
				diff.Do(c, fmt.Sprintf("%s, leave v%d", node, v), v, kit.Leave(kit.Member{Group: m.Group, ID: "nobody"}))
			}
		})
	})
	l.Add("COORD/offsets", "OFFS-01", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", ring)
		at := coordinatorOf(t, groupKind, t.Name("g"))
		at.each(func(c *diff.Conn, node string) {
			for v := int16(2); v <= 10; v++ {
				diff.Do(c, fmt.Sprintf("%s, commit v%d", node, v), v, kit.Commit(t.Name("g"), topic, 0, int64(v)))
			}
			for v := int16(1); v <= 10; v++ {
				diff.Do(c, fmt.Sprintf("%s, fetch v%d", node, v), v, kit.Committed(t.Name("g"), topic, 0, 1))
			}
			remove := kmsg.NewPtrOffsetDeleteRequest()
			remove.Group = t.Name("g")
			remove.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic.Name,
				Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
			diff.Do(c, node+", delete", 0, remove)
		})
	})
	l.Add("COORD/offsets_of_two_groups", "OFFS-01", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", ring)
		at := coordinatorOf(t, groupKind, t.Name("g"))
		diff.Do(at.coordinator, "commit", 8, kit.Commit(t.Name("g"), topic, 0, 5))
		// On both sides, this group has a different coordinator.
		otherGroup := keyOfOtherCoordinator(t, at, groupKind)
		req := kit.Committed(t.Name("g"), topic, 0)
		req.Groups = append(req.Groups, kit.Committed(otherGroup, topic, 0).Groups...)
		diff.Do(at.coordinator, "fetch", 8, req, diff.Ignore("the sides find different strangers", "Groups[].Group"))
	})
	l.Add("COORD/group_admin", "CGRP-38 CGRP-42 CGRP-43 CGRP-44", func(t *diff.T) {
		at := coordinatorOf(t, groupKind, t.Name("g"))
		diff.Do(at.coordinator, "commit", 8, kit.Commit(t.Name("g"), kit.PlacedTopic(t, "t", ring), 0, 5))
		at.each(func(c *diff.Conn, node string) {
			for v := int16(0); v <= 6; v++ {
				diff.Do(c, fmt.Sprintf("%s, describe v%d", node, v), v, kit.DescribeGroup(t.Name("g"), t.Name("h")),
					diff.Ignore("whose the second group is, is each side's matter", "Groups[].ErrorCode", "Groups[].State",
						"Groups[].ErrorMessage"))
				diff.Do(c, fmt.Sprintf("%s, describe one v%d", node, v), v, kit.DescribeGroup(t.Name("g")))
			}
			diff.Do(c, node+", list", 5, kmsg.NewPtrListGroupsRequest(), diff.Own("Groups"))
			diff.Do(c, node+", delete", 2, deleteGroups(t.Name("g")))
		})
	})
}

// keyOfOtherCoordinator finds a key whose coordinator isn't that of the case's group.
func keyOfOtherCoordinator(t *diff.T, at coordinated, kind int8) (key string) {
	t.Quiet(func() {
		own := diff.Do(at.coordinator, "find", 2, kit.FindCoordinator(kind, t.Name("g"))).NodeID
		for i := range 200 {
			key = t.Name(fmt.Sprint("stranger", i))
			if diff.Do(at.coordinator, "find", 2, kit.FindCoordinator(kind, key)).NodeID != own {
				return
			}
		}
		t.Fail("set-up: one node coordinates all")
	})
	return key
}

func transactionsElsewhere(l *diff.List) {
	l.Each("COORD/init_producer_id", "TXN-02", diff.Range(0, 5), func(t *diff.T, v int16) {
		at := coordinatorOf(t, transactionKind, t.Name("x"))
		at.each(func(c *diff.Conn, node string) {
			diff.Do(c, node, v, kit.Init(t.Name("x")))
			diff.Do(c, node+", idempotent only", v, kit.Init(""))
		})
	})
	l.Add("COORD/transaction", "TXN-06 TXN-10 TXN-11", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", ring)
		x := t.Name("x")
		at := coordinatorOf(t, transactionKind, x)
		p := kit.NewProducer(t, at.coordinator, x)
		at.each(func(c *diff.Conn, node string) {
			for _, v := range []int16{0, 3, 4, 5} {
				diff.Do(c, fmt.Sprintf("%s, add partitions v%d", node, v), v, kit.AddPartitions(x, p, topic.Name, 0))
			}
			for v := int16(0); v <= 4; v++ {
				diff.Do(c, fmt.Sprintf("%s, add offsets v%d", node, v), v, kit.AddOffsets(x, p, t.Name("g")))
			}
			diff.Do(c, node+", describe", 0, kit.DescribeTxn(x))
			diff.Do(c, node+", list", 1, kmsg.NewPtrListTransactionsRequest(), diff.Own("TransactionStates"))
		})
		at.each(func(c *diff.Conn, node string) { diff.Do(c, node+", end v1", 1, kit.End(x, p, true)) })
		kit.AwaitComplete(t, at.coordinator, x)
		at.each(func(c *diff.Conn, node string) {
			for _, v := range []int16{3, 4, 5} {
				diff.Do(c, fmt.Sprintf("%s, end again v%d", node, v), v, kit.End(x, p, true))
			}
		})
	})
	l.Add("COORD/offsets_in_a_transaction", "TXN-07 TXN-16", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", ring)
		x := t.Name("x")
		p := kit.NewProducer(t, coordinatorOf(t, transactionKind, x).coordinator, x)
		at := coordinatorOf(t, groupKind, t.Name("g"))
		at.each(func(c *diff.Conn, node string) {
			for _, v := range []int16{0, 3, 5} {
				diff.Do(c, fmt.Sprintf("%s, commit v%d", node, v), v, kit.TxnCommit(x, p, t.Name("g"), topic, 5))
			}
		})
	})
	for name, commit := range map[string]bool{"commit": true, "abort": false} {
		l.Add("COORD/transaction_over_all_nodes/"+name, "TXN-11 TXN-21", func(t *diff.T) {
			topic := kit.PlacedTopic(t, "t", ring)
			x := t.Name("x")
			at := coordinatorOf(t, transactionKind, x)
			p := kit.NewProducer(t, at.coordinator, x)
			for i, id := range t.Nodes() {
				diff.Do(t.DialNode(id), fmt.Sprint("produce ", i), 12,
					kit.ProduceTxn(x, topic, int32(i), kit.Values(t, "a", "b").InTxn(p, 0).Bytes()))
			}
			diff.Do(at.coordinator, "open", 0, kit.DescribeTxn(x))
			diff.Do(at.coordinator, "end", 5, kit.End(x, p, commit))
			kit.AwaitComplete(t, at.coordinator, x)
			for i, id := range t.Nodes() {
				diff.Do(t.DialNode(id), fmt.Sprint("read ", i), 12, committedOnly(kit.Fetch(topic, int32(i), 0)),
					diff.Ignore("it counts the coordinator's leaders",
						"Topics[].Partitions[].RecordBatches[].Records[].CoordinatorEpoch"))
			}
		})
	}
	l.Each("COORD/markers_at_followers", "TXN-32", diff.Range(1, 2), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", ring)
		p := kit.NewProducer(t, t.Dial(), "")
		atEach(t, func(c *diff.Conn, node string) {
			req := kmsg.NewPtrWriteTxnMarkersRequest()
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.ProducerEpoch, m.TransactionVersion = p.ID, p.Epoch, 1
			m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic.Name, Partitions: []int32{0, 1, 2}}}
			req.Markers = append(req.Markers, m)
			diff.Do(c, node, v, req)
		})
	})
}
