package cases

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

func transactionAuthorization(l *diff.List) {
	each := func(name, ids string, versions []int16, run func(c *client, v int16)) {
		l.EachSecure("RIGHT/transactions/"+name, ids, versions, func(t *diff.T, v int16) { run(newClient(t), v) })
	}
	each("idempotent_producer", "ACL-07", diff.Range(0, 5), func(c *client, v int16) {
		wrong := kit.Init("")
		wrong.ProducerID = 5
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "init "+when, v, kit.Init(""))
			if v >= 3 {
				diff.Do(c.Conn, "an id without an epoch "+when, v, wrong)
			}
		}, "read open", "write txn", "write open")
	})
	each("idempotent_producer_of_the_cluster", "ACL-07", diff.Versions(5), func(c *client, v int16) {
		c.grantEach(func(when string) { diff.Do(c.Conn, "init "+when, v, kit.Init("")) }, "describe cluster",
			"idempotent_write cluster")
	})
	each("init", "ACL-06", diff.Range(0, 5), func(c *client, v int16) {
		wrong, empty := kit.Init(c.txn), kit.Init("")
		wrong.TransactionTimeoutMillis, empty.TransactionalID = 0, new("")
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "init "+when, v, kit.Init(c.txn))
			diff.Do(c.Conn, "no timeout "+when, v, wrong)
			diff.Do(c.Conn, "empty id "+when, v, empty)
		}, "describe txn", "write txn")
	})
	each("add_partitions", "ACL-06", diff.Range(0, 5), func(c *client, v int16) {
		p := kit.NewProducer(c.t, c.admin, c.txn)
		add := func(topics ...string) *kmsg.AddPartitionsToTxnRequest {
			req := kit.AddPartitions(c.txn, p, c.open.Name, 0)
			for _, topic := range topics {
				req.Topics = append(req.Topics, kit.AddPartitions(c.txn, p, topic, 0).Topics[0])
			}
			return req
		}
		permissions := []string{"write txn", "write open", "describe hidden"}
		if v >= 4 {
			permissions = append(permissions, "alter cluster", "cluster_action cluster")
		}
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "with a hidden topic "+when, v, add(c.hidden.Name, c.missing.Name))
			diff.Do(c.Conn, "with an internal topic "+when, v, add("__consumer_offsets"))
			diff.Do(c.Conn, "alone "+when, v, add())
		}, permissions...)
	})
	each("offsets", "ACL-06 ACL-09", diff.Range(0, 6), func(c *client, v int16) {
		p := kit.NewProducer(c.t, c.admin, c.txn)
		commit := kit.TxnCommit(c.txn, p, c.group, c.hidden, 1)
		for _, topic := range []kit.Topic{c.open, c.missing} {
			commit.Topics = append(commit.Topics, kit.TxnCommit("", p, "", topic, 2).Topics[0])
		}
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "add offsets "+when, min(v, 4), kit.AddOffsets(c.txn, p, c.group))
			diff.Do(c.Conn, "commit "+when, v, commit)
			diff.Do(c.Conn, "commit without a group "+when, v, kit.TxnCommit(c.txn, p, "", c.open, 3))
		}, "read group", "write txn", "read open", "read hidden")
	})
	each("end", "ACL-06", diff.Range(0, 5), func(c *client, v int16) {
		p := kit.NewProducer(c.t, c.admin, c.txn)
		c.t.Quiet(func() { diff.Do(c.admin, "add", 3, kit.AddPartitions(c.txn, p, c.open.Name, 0)) })
		c.grantEach(func(when string) { diff.Do(c.Conn, "end "+when, v, kit.End(c.txn, p, true)) },
			"describe txn", "write txn")
	})
	each("markers", "ACL-06", diff.Range(1, 2), func(c *client, v int16) {
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 4711,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: c.open.Name, Partitions: []int32{0, 17}}}}}
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "write "+when, v, req)
			diff.Do(c.Conn, "none "+when, v, kmsg.NewPtrWriteTxnMarkersRequest())
		}, "describe cluster", "alter cluster")
	})
	each("describe", "ACL-06", diff.Versions(0), func(c *client, v int16) {
		p := kit.NewProducer(c.t, c.admin, c.txn)
		c.t.Quiet(func() {
			add := kit.AddPartitions(c.txn, p, c.open.Name, 0)
			add.Topics = append(add.Topics, kit.AddPartitions(c.txn, p, c.hidden.Name, 0).Topics[0])
			diff.Do(c.admin, "add", 3, add)
		})
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "describe "+when, v, kit.DescribeTxn(c.txn, c.t.Name("other"), ""))
		}, "describe txn", "describe open", "write hidden")
	})
	each("list", "ACL-06", diff.Range(0, 2), func(c *client, v int16) {
		kit.NewProducer(c.t, c.admin, c.t.Name("other"))
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "list "+when, v, kmsg.NewPtrListTransactionsRequest(), diff.Own("TransactionStates"))
		}, "describe cluster", "describe txn")
	})
}
