package cases

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// everyNode covers what every node reports about the cluster, itself and the other nodes.
func everyNode(l *diff.List) {
	l.Each("NODE/metadata", "META-01 REPL-11", diff.Range(0, 13), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{1, 2, 3}, {3, 2, 1}})
		atEach(t, func(c *diff.Conn, node string) { diff.Do(c, node, v, kit.Metadata(topic.Name)) })
	})
	l.Add("NODE/describe_topic_partitions", "META-23", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{1, 2, 3}, {3, 2, 1}})
		atEach(t, func(c *diff.Conn, node string) { diff.Do(c, node, 0, describePartitions(100, topic.Name)) })
	})
	l.Each("NODE/describe_cluster", "META-21 META-22", diff.Range(0, 2), func(t *diff.T, v int16) {
		atEach(t, func(c *diff.Conn, node string) {
			for _, endpoints := range []int8{1, 2} {
				req := kmsg.NewPtrDescribeClusterRequest()
				req.EndpointType, req.IncludeFencedBrokers, req.IncludeClusterAuthorizedOperations = endpoints, true, true
				diff.Do(c, fmt.Sprintf("%s, endpoints %d", node, endpoints), v, req)
			}
		})
	})
	l.Each("NODE/log_dirs", "ADM-01 ADM-08", diff.Range(1, 5), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", ring)
		kit.Fill(t, t.Dial(), topic, 0, kit.Values(t, "a"))
		kit.AwaitReplicas(t, topic, 0, 1, 1, 2)
		atEach(t, func(c *diff.Conn, node string) {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic.Name, Partitions: []int32{0, 1, 2, 9}}}
			diff.Do(c, node, v, req)
			diff.Do(c, node+", move", min(v, 2), moveTo(logDir(t, c), topic.Name, 0, 1, 2, 9))
		})
	})
	brokerConfigsElsewhere(l)
	l.Each("NODE/quorum", "ADM-06", diff.Range(0, 2), func(t *diff.T, v int16) {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
			Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		var leader int32
		t.Quiet(func() { leader = diff.Do(t.Dial(), "leader", 0, req).Topics[0].Partitions[0].LeaderID })
		t.Call(leader, "the controller")
		others := 0
		for _, id := range t.Nodes() {
			if id != leader {
				others++
				t.Call(id, fmt.Sprint("other ", others))
			}
		}
		atEach(t, func(c *diff.Conn, node string) {
			diff.Do(c, node, v, req, diff.Ignore("the metadata log is the broker's own, and so are its ports",
				"Topics[].Partitions[].HighWatermark", "Topics[].Partitions[].CurrentVoters[].LogEndOffset",
				"Topics[].Partitions[].CurrentVoters[].LastFetchTimestamp",
				"Topics[].Partitions[].CurrentVoters[].LastCaughtUpTimestamp", "Nodes[].Listeners[].Port"),
				diff.Unordered("Topics[].Partitions[].CurrentVoters", "Nodes"))
		})
	})
	l.Add("NODE/admin_by_any", "ADM-05 ADM-07", func(t *diff.T) {
		atEach(t, func(c *diff.Conn, node string) {
			unregister := kmsg.NewPtrUnregisterBrokerRequest()
			unregister.BrokerID = 4711
			diff.Do(c, node+", unregister an unknown broker", 0, unregister)
			diff.Do(c, node+", features", 1, featureUpdates(true, feature("share.version", 1, 2)))
			diff.Do(c, node+", a level too high", 1, featureUpdates(true, feature("metadata.version", 99, 1)))
			diff.Do(c, node+", reassignments", 0, listReassignments(), diff.Own("Topics"))
			diff.Do(c, node+", log levels of 1", 1,
				alter(kmsg.ConfigResourceTypeBrokerLogger, "1", opSet, "no.such.Logger=DEBUG"))
		})
	})
}

func brokerConfigsElsewhere(l *diff.List) {
	const broker, brokerLogger = kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger
	l.Each("NODE/configs", "CFGAPI-02 CFGAPI-06 CFGB-23 ADM-08", diff.Versions(1, 4), func(t *diff.T, v int16) {
		atEach(t, func(c *diff.Conn, node string) {
			for _, id := range []string{"1", "2", "3", "4", ""} {
				diff.Do(c, node+" of broker "+id, v,
					withSynonyms(describeConfig(broker, id, "broker.rack", "node.id", "log.retention.ms")))
				diff.Do(c, node+" of loggers "+id, v, describeConfig(brokerLogger, id, "no.such.Logger"))
			}
		})
	})
	l.AddExclusive("NODE/configs_altered_by_any", "CFGAPI-02 CFGAPI-12", func(t *diff.T) {
		const key = "log.retention.ms"
		shown := func(label, value string) {
			for _, id := range t.Nodes() {
				c, name, want := t.DialNode(id), fmt.Sprint(id), ""
				if id == 3 {
					want = value
				}
				t.Until(label+", known to "+name, 10*time.Second, func() bool {
					now := diff.Do(c, "describe", 4, describeConfig(broker, name, key)).Resources[0].Configs[0].Value
					if now == nil {
						return want == ""
					}
					return *now == want
				})
				diff.Do(c, label+", "+name, 4, withSynonyms(describeConfig(broker, name, key)))
			}
		}
		diff.Do(t.DialNode(1), "set of another", 1, alter(broker, "3", opSet, key+"=111111111"))
		shown("set", "111111111")
		diff.Do(t.DialNode(2), "replaced by another", 2, replaceConfigs(broker, "3", key+"=222222222"))
		shown("replaced", "222222222")
		diff.Do(t.DialNode(2), "of an unknown one", 1, alter(broker, "4", opSet, key+"=111111111"))
		diff.Do(t.DialNode(1), "unset", 1, alter(broker, "3", opDelete, key))
		shown("unset", "")
	})
}
