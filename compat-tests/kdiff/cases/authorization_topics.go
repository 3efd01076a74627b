package cases

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// topicAuthorization covers requests that name several topics, of which alice may use some.
func topicAuthorization(l *diff.List) {
	recordAuthorization(l)
	describeAuthorization(l)
	createDeleteAuthorization(l)
	configAuthorization(l)
	clusterAuthorization(l)
}

// fewTopics are two topics, each with a record, and two that don't exist.
type fewTopics struct{ mine, other, none, hidden kit.Topic }

func newFewTopics(t *diff.T) fewTopics {
	admin := t.Dial()
	f := fewTopics{mine: kit.NewTopic(t, admin, "mine", 2), other: kit.NewTopic(t, admin, "other", 2),
		none:   kit.Topic{Name: t.Name("none"), ID: t.RawUUID("none")},
		hidden: kit.Topic{Name: t.Name("hidden"), ID: t.RawUUID("hidden")}}
	kit.Fill(t, admin, f.mine, 0, kit.Values(t, "x"))
	kit.Fill(t, admin, f.other, 0, kit.Values(t, "x"))
	return f
}

func (f fewTopics) names() []string {
	return []string{f.other.Name, f.mine.Name, f.none.Name, f.hidden.Name}
}

// alice returns a user that may perform these operations on the topics mine and none, and a connection of that user.
func (f fewTopics) alice(t *diff.T, operations ...string) (*kit.User, *diff.Conn) {
	u := kit.NewUser(t, "alice")
	for _, op := range operations {
		u.May(op+" topic "+f.mine.Name, op+" topic "+f.none.Name)
	}
	return u, u.Dial()
}

func recordAuthorization(l *diff.List) {
	l.EachSecure("RIGHT/topics/produce", "ACL-06 PROD-01", diff.Versions(3, 7, 9, 12, 13), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "write")
		produce := func(label string, acks int16, txn *string, batch kit.Batch) {
			req := kit.Produce(f.mine, 0, batch.Bytes())
			for _, topic := range []kit.Topic{f.other, f.none, f.hidden} {
				req.Topics = append(req.Topics, kit.Produce(topic, 0, batch.Bytes()).Topics...)
			}
			req.Acks, req.TransactionID = acks, txn
			diff.Do(c, label, v, req)
		}
		produce("produce", -1, nil, kit.Values(t, "x"))
		produce("wrong acks", 5, nil, kit.Values(t, "x"))
		txn := t.Name("txn")
		produce("a transaction's id alone", -1, &txn, kit.Values(t, "x"))
		produce("a transaction without the right", -1, &txn, kit.Values(t, "x").InTxn(kit.Producer{ID: 1}, 0))
		u.May("write transactional_id " + txn)
		req := kit.ProduceTxn(txn, f.other, 0, kit.Values(t, "x").InTxn(kit.Producer{ID: 1}, 0).Bytes())
		diff.Do(c, "a transaction, another topic", v, req)
		diff.Do(t.Dial(), "latest", 7, kit.ListOffsets(f.other, 0, -1))
	})
	l.AddSecure("RIGHT/topics/produce_without_acks", "ACL-06 PROD-02", func(t *diff.T) {
		f := newFewTopics(t)
		_, c := f.alice(t, "write")
		req := kit.Produce(f.other, 0, kit.Values(t, "x").Bytes())
		req.Acks = 0
		diff.Start(c, "produce", 9, req)
		c.Closed("refused")
	})
	l.EachSecure("RIGHT/topics/fetch", "ACL-06", diff.Versions(4, 7, 11, 12, 13, 17), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		_, c := f.alice(t, "read")
		fetch := func() *kmsg.FetchRequest {
			req := kit.Fetch(f.other, 0, 0)
			for _, topic := range []kit.Topic{f.mine, f.none, f.hidden} {
				kit.AddFetch(req, topic, 0, 0)
			}
			kit.AddFetch(req, f.other, 1, 0)
			return req
		}
		diff.Do(c, "fetch", v, fetch())
		if v < 12 || v > 14 { // Kafka closes for these
			follower := fetch()
			follower.ReplicaID, follower.ReplicaState.ID = 5, 5
			diff.Do(c, "follower", v, follower)
		}
	})
	l.AddSecure("RIGHT/topics/fetch_session", "ACL-10 SESS-08", func(t *diff.T) {
		f := newFewTopics(t)
		u, c := f.alice(t, "read")
		req := kit.Fetch(f.mine, 0, 0)
		kit.AddFetch(req, f.other, 0, 0)
		req.SessionEpoch = 0
		id := diff.Do(c, "begin", 12, req).SessionID
		next := func(label string, epoch int32) {
			req := kmsg.NewPtrFetchRequest()
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionID, req.SessionEpoch = 0, 1, 1<<20, id, epoch
			diff.Do(c, label, 12, req)
		}
		next("as before", 1)
		u.May("read topic " + f.other.Name)
		next("allowed", 2)
		u.MayNot("read topic " + f.mine.Name)
		next("denied", 3)
		next("still", 4)
	})
	l.EachSecure("RIGHT/topics/offsets", "ACL-06 LOFF-08", diff.Versions(1, 4, 7, 11), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "describe")
		list := kit.ListOffsets(f.other, 0, -1)
		ends := kit.EpochEnd(f.other, 0, 0)
		for _, topic := range []kit.Topic{f.mine, f.none, f.hidden, f.other} {
			list.Topics = append(list.Topics, kit.ListOffsets(topic, 0, -1).Topics...)
			ends.Topics = append(ends.Topics, kit.EpochEnd(topic, 1, 0).Topics...)
		}
		diff.Do(c, "offsets", v, list)
		if v <= 4 {
			ends.Topics = ends.Topics[:4]
			diff.Do(c, "epoch ends", max(2, v), ends)
			u.May("cluster_action cluster")
			diff.Do(c, "epoch ends for a follower", max(2, v), ends)
		}
	})
	l.EachSecure("RIGHT/topics/delete_records", "ACL-06 DREC-01", diff.Range(0, 2), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		_, c := f.alice(t, "delete")
		req := kit.DeleteRecords(f.other, 0, 1)
		for _, topic := range []kit.Topic{f.mine, f.none, f.hidden, {Name: "__consumer_offsets"}} {
			req.Topics = append(req.Topics, kit.DeleteRecords(topic, 0, 1).Topics...)
		}
		diff.Do(c, "delete records", v, req)
	})
	l.AddSecure("RIGHT/topics/describe_producers", "ACL-06 ADM-08", func(t *diff.T) {
		f := newFewTopics(t)
		_, c := f.alice(t, "read")
		req := kit.DescribeProducers("bad!name", 0)
		for _, name := range f.names() {
			req.Topics = append(req.Topics, kit.DescribeProducers(name, 0, 7).Topics...)
		}
		diff.Do(c, "producers", 0, req)
	})
}

func describeAuthorization(l *diff.List) {
	versions := diff.Versions(0, 1, 4, 7, 8, 10, 12, 13)
	l.EachSecure("RIGHT/topics/metadata", "ACL-06 META-19", versions, func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "describe")
		named := kit.Metadata(append(f.names(), "bad!name", "__consumer_offsets")...)
		named.IncludeTopicAuthorizedOperations, named.IncludeClusterAuthorizedOperations = true, true
		diff.Do(c, "named", v, named)
		all := kit.Metadata()
		if v > 0 {
			all.Topics = nil
		}
		diff.Do(c, "all", v, all, diff.Own("Topics"))
		if v >= 12 {
			diff.Do(c, "by id", v, metadataByID(f.mine.ID, f.other.ID, f.none.ID))
		}
		u.May("write topic "+f.mine.Name, "alter cluster")
		diff.Do(c, "with more rights", v, named)
	})
	l.EachSecure("RIGHT/topics/auto_create", "ACL-08 META-06", diff.Versions(1, 4, 9, 12), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "describe")
		req := kit.Metadata(f.names()...)
		req.AllowAutoTopicCreation = true
		diff.Do(c, "without the right", v, req)
		u.May("create topic " + f.hidden.Name)
		diff.Do(c, "a right to create but not to describe", v, req)
	})
	l.AddSecure("RIGHT/topics/describe_topic_partitions", "ACL-06 META-23", func(t *diff.T) {
		f := newFewTopics(t)
		_, c := f.alice(t, "describe")
		for _, limit := range []int32{1, 2, 10} {
			for _, cursor := range []string{"", f.mine.Name, f.other.Name} {
				req := describePartitions(limit, f.names()...)
				if cursor != "" {
					req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: cursor}
				}
				diff.Do(c, fmt.Sprintf("%d from %q", limit, cursor[:min(len(cursor), 4)]), 0, req, diff.Unordered("Topics"))
			}
		}
	})
}

func createDeleteAuthorization(l *diff.List) {
	l.EachSecure("RIGHT/topics/create", "ACL-08 META-31", diff.Range(2, 7), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "create")
		create := func(label string, timeout int32, names ...string) {
			req := kmsg.NewPtrCreateTopicsRequest()
			for _, name := range names {
				req.Topics = append(req.Topics, kit.CreateTopic(name, 1).Topics...)
			}
			req.TimeoutMillis = timeout
			diff.Do(c, label, v, req)
		}
		twice := t.Name("twice")
		create("no time, no right", 0, f.hidden.Name)
		create("no time", 0, f.hidden.Name, f.none.Name)
		create("create", 10000, append(f.names(), twice, twice, "__cluster_metadata", "")...)
		u.May("create cluster", "describe_configs topic "+f.hidden.Name)
		create("by the cluster", 10000, f.hidden.Name, t.Name("new"), "bad!name")
	})
	l.EachSecure("RIGHT/topics/delete", "ACL-08 META-33", diff.Range(1, 6), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "describe")
		remove := func(label string, timeout int32, ids ...[16]byte) {
			twice := t.Name("twice")
			req := kit.DeleteTopic(append(f.names(), twice, twice, "bad!name")...)
			if len(ids) > 0 {
				req = kit.DeleteTopic(f.none.Name, f.hidden.Name)
			}
			for _, id := range ids {
				req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: id})
			}
			req.TimeoutMillis = timeout
			diff.Do(c, label, v, req)
		}
		remove("describable", 10000)
		if v >= 6 {
			remove("by id", 10000, f.mine.ID, f.other.ID, f.none.ID)
			remove("by id, no time", 0, f.mine.ID, f.other.ID, f.none.ID)
		}
		u.May("delete topic "+f.mine.Name, "delete topic "+f.hidden.Name)
		if v >= 6 {
			remove("by id, with the right", 10000, f.mine.ID, f.other.ID, f.none.ID)
		}
		remove("with the right", 10000)
	})
	l.EachSecure("RIGHT/topics/create_partitions", "ACL-06 META-35", diff.Range(0, 3), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		_, c := f.alice(t, "alter")
		grow := func(label string, timeout int32, names ...string) {
			req := growTo(names[0], 3)
			for _, name := range names[1:] {
				req.Topics = append(req.Topics, growTo(name, 3).Topics...)
			}
			req.TimeoutMillis = timeout
			diff.Do(c, label, v, req)
		}
		grow("no time, no right", 0, f.other.Name)
		grow("no time", 0, f.other.Name, f.mine.Name)
		grow("grow", 10000, append(f.names(), t.Name("twice"), t.Name("twice"))...)
	})
}
