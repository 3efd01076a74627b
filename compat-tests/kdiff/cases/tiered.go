package cases

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

const (
	tiered       = "remote.storage.enable=true"
	tieredTopic  = kmsg.ConfigResourceTypeTopic
	tinySegments = "internal.segment.bytes=200"
	// onlyActiveLocal leaves only the active segment on the disk.
	onlyActiveLocal = "local.retention.bytes=1"
	// tierTimeout includes the start of Kafka's remote log metadata manager.
	tierTimeout = 60 * time.Second

	earliest, earliestLocal, latestTiered = -2, -4, -5
)

func tieredStorage(l *diff.List) {
	tieredSettings(l)
	tieredOffsets(l)
	tieredFetches(l)
	tieredDeletion(l)
	tieredObjects(l)
	tieredCopyQuota(l)
}

// awaitOffset waits until a special timestamp has this offset in a partition.
func awaitOffset(t *diff.T, c *diff.Conn, topic kit.Topic, partition int32, timestamp, offset int64) {
	t.Until(fmt.Sprintf("timestamp %d has offset %d", timestamp, offset), tierTimeout, func() bool {
		return diff.Do(c, "list", 11, kit.ListOffsets(topic, partition, timestamp)).Topics[0].Partitions[0].Offset == offset
	})
}

// inTier returns the topic of rolled, with its first five records only in the tier.
func inTier(t *diff.T, c *diff.Conn, configs ...string) kit.Topic {
	topic := rolled(t, c, append(configs, tiered, onlyActiveLocal)...)
	awaitOffset(t, c, topic, 0, earliestLocal, 5)
	return topic
}

// listSpecial lists the offsets of the timestamps -1 to -6.
func listSpecial(c *diff.Conn, label string, v int16, topic kit.Topic) {
	for timestamp := int64(-1); timestamp >= -6; timestamp-- {
		diff.Do(c, fmt.Sprintf("%s %d", label, timestamp), v, kit.ListOffsets(topic, 0, timestamp))
	}
}

func setTopic(t *diff.T, c *diff.Conn, topic kit.Topic, changes ...string) {
	resp := diff.Do(c, "set "+strings.Join(changes, ","), 1, alter(tieredTopic, topic.Name, opSet, changes...))
	noteMessage(t, resp.Resources[0].ErrorMessage)
	settle(t)
}

// noteMessage compares the text of an error.
func noteMessage(t *diff.T, message *string) {
	if message != nil {
		t.Note("message", *message)
	}
}

func segmentValue(t *diff.T, s string) kit.Batch { return kit.Values(t, strings.Repeat(s, 90)) }

func tieredSettings(l *diff.List) {
	for name, configs := range map[string]string{
		"defaults":                  "",
		"compact":                   "cleanup.policy=compact",
		"compact_and_delete":        "cleanup.policy=compact,delete",
		"empty_policy":              "cleanup.policy=",
		"local_ms_above_total":      "retention.ms=1000 local.retention.ms=1001",
		"local_ms_above_default":    "local.retention.ms=604800001",
		"local_ms_equal":            "retention.ms=1000 local.retention.ms=1000",
		"local_ms_unlimited":        "local.retention.ms=-1",
		"both_ms_unlimited":         "retention.ms=-1 local.retention.ms=-1",
		"local_bytes_above_total":   "retention.bytes=1000 local.retention.bytes=1001",
		"local_bytes_unlimited":     "retention.bytes=1000 local.retention.bytes=-1",
		"bytes_and_ms_wrong":        "retention.bytes=1 local.retention.bytes=2 retention.ms=1 local.retention.ms=2",
		"lag_ms_above_local":        "local.retention.ms=1000 remote.copy.lag.ms=1001",
		"lag_ms_above_total":        "retention.ms=1000 remote.copy.lag.ms=1001",
		"lag_ms_as_local":           "local.retention.ms=1000 remote.copy.lag.ms=-1",
		"lag_bytes_above_local":     "local.retention.bytes=1000 remote.copy.lag.bytes=1001",
		"lag_bytes_without_limit":   "remote.copy.lag.bytes=1001",
		"no_copies":                 "remote.log.copy.disable=true",
		"no_copies_local_ms":        "remote.log.copy.disable=true local.retention.ms=1000",
		"no_copies_local_bytes":     "remote.log.copy.disable=true local.retention.bytes=1000",
		"no_copies_local_identical": "remote.log.copy.disable=true local.retention.ms=1000 retention.ms=1000",
	} {
		l.AddTiered("TIER/settings/"+name, "CFGT-22", func(t *diff.T) {
			c, set := t.Dial(), strings.Fields(configs)
			created := diff.Do(c, "create", 4, kit.CreateTopic(t.Name("new"), 1, append(set, tiered)...))
			noteMessage(t, created.Topics[0].ErrorMessage)
			setTopic(t, c, kit.NewTopic(t, c, "set_first", 1, set...), tiered)
			if len(set) > 0 {
				setTopic(t, c, kit.NewTopic(t, c, "tiered_first", 1, tiered), set...)
			}
		})
	}
	l.AddTiered("TIER/settings/formerly_compacted", "CFGT-22", func(t *diff.T) {
		c := t.Dial()
		setTopic(t, c, kit.NewTopic(t, c, "t", 1, "cleanup.policy=compact"), "cleanup.policy=delete", tiered)
	})
	l.AddTiered("TIER/settings/disabling", "CFGT-22", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1, tiered)
		setTopic(t, c, topic, "remote.storage.enable=false")
		diff.Do(c, "remove", 1, alter(tieredTopic, topic.Name, opDelete, "remote.storage.enable"))
		diff.Do(c, "replace", 2, replaceConfigs(tieredTopic, topic.Name, "retention.ms=1000"))
		setTopic(t, c, topic, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
		diff.Do(c, "describe", 4, withSynonyms(describeConfig(tieredTopic, topic.Name, "remote.storage.enable",
			"local.retention.ms", "local.retention.bytes", "remote.copy.lag.ms", "remote.copy.lag.bytes",
			"remote.log.copy.disable", "remote.log.delete.on.disable")))
	})
}

func tieredOffsets(l *diff.List) {
	l.AddTiered("TIER/offsets/special", "LOFF-06 LOFF-07", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		for _, v := range diff.Versions(1, 7, 8, 9, 10, 11) {
			listSpecial(c, fmt.Sprintf("v%d", v), v, topic)
		}
	})
	l.AddTiered("TIER/offsets/nothing_copied", "LOFF-06", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1, tiered)
		listSpecial(c, "empty", 11, topic)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a", "b"))
		listSpecial(c, "one segment", 11, topic)
		plain := kit.NewTopic(t, c, "plain", 1)
		kit.Fill(t, c, plain, 0, kit.Values(t, "a", "b"))
		listSpecial(c, "not tiered", 11, plain)
	})
	l.AddTiered("TIER/offsets/by_time", "LOFF-03 LOFF-12", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		for _, v := range diff.Versions(1, 11) {
			for _, at := range []int64{-5, 0, 1, 1000, 2500, 4001, 5000, 5001} {
				diff.Do(c, fmt.Sprintf("v%d base%+d", v, at), v, kit.ListOffsets(topic, 0, t.Base()+at))
			}
		}
	})
	l.AddTiered("TIER/offsets/idle_topic_is_all_remote", "LOFF-05 LOFF-06", func(t *diff.T) {
		c := t.Dial()
		topic := rolled(t, c, tiered, "local.retention.ms=1")
		awaitOffset(t, c, topic, 0, earliestLocal, 6)
		listSpecial(c, "list", 11, topic)
		diff.Do(c, "last", 12, kit.Fetch(topic, 0, 5))
		diff.Do(c, "end", 12, kit.Fetch(topic, 0, 6))
	})
	l.AddTiered("TIER/offsets/copy_lag", "LOFF-06 CFGT-23", func(t *diff.T) {
		c := t.Dial()
		topic := rolled(t, c, tiered, "remote.copy.lag.ms=172800000", "remote.copy.lag.bytes=400")
		awaitOffset(t, c, topic, 0, latestTiered, 2)
		t.Sleep(time.Second)
		listSpecial(c, "list", 11, topic)
	})
}

func tieredFetches(l *diff.List) {
	l.AddTiered("TIER/fetch/each_offset", "FETCH-36 FETCH-13", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		for _, v := range diff.Versions(4, 12, 18) {
			for offset := int64(-1); offset <= 7; offset++ {
				diff.Do(c, fmt.Sprintf("v%d from %d", v, offset), v, kit.Fetch(topic, 0, offset))
			}
		}
		req := kit.Fetch(topic, 0, 1)
		req.Topics[0].Partitions[0].PartitionMaxBytes = 1
		diff.Do(c, "one byte", 12, req)
		req = kit.Fetch(topic, 0, 2)
		req.MinBytes, req.MaxWaitMillis = 1<<20, 8000
		diff.Do(c, "more than there is", 12, req, diff.Waits(8*time.Second))
		diff.Do(c, "end of epoch", 4, kit.EpochEnd(topic, 0, 0))
	})
	l.AddTiered("TIER/fetch/several_partitions", "FETCH-36 FETCH-02", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 2, tiered, tinySegments, onlyActiveLocal)
		for partition := range int32(2) {
			kit.Fill(t, c, topic, partition, segmentValue(t, "a"), segmentValue(t, "b"))
		}
		for partition := range int32(2) {
			awaitOffset(t, c, topic, partition, earliestLocal, 1)
			// kbroker responds as soon as one partition has records, so both have to be in its cache.
			diff.Do(c, fmt.Sprint("partition ", partition), 12, kit.Fetch(topic, partition, 0))
		}
		req := kit.Fetch(topic, 0, 0)
		kit.AddFetch(req, topic, 1, 0)
		req.MaxBytes *= 4 // Kafka reserves the whole limit of each remote partition
		diff.Do(c, "both", 12, req)
	})
	l.AddTiered("TIER/fetch/as_a_replica", "FETCH-31 FETCH-36", func(t *diff.T) {
		topic := inTier(t, t.Dial())
		for _, id := range []int32{-3, -2, 1, 5} {
			for _, offset := range []int64{0, 5} {
				req := kit.Fetch(topic, 0, offset)
				req.ReplicaID = id
				diff.Try(t.Dial(), fmt.Sprintf("replica %d from %d", id, offset), 12, req)
			}
		}
	})
	l.AddTiered("TIER/fetch/transactions", "FETCH-36 FETCH-17", func(t *diff.T) {
		c, txn := t.Dial(), t.Name("x")
		topic := kit.NewTopic(t, c, "t", 1, tiered, tinySegments, onlyActiveLocal)
		p := kit.NewProducer(t, c, txn)
		kit.Fill(t, c, topic, 0, segmentValue(t, "a"))
		kit.FillTxn(t, c, txn, topic, 0, segmentValue(t, "b").InTxn(p, 0))
		kit.Fill(t, c, topic, 0, segmentValue(t, "c"), segmentValue(t, "d"))
		awaitOffset(t, c, topic, 0, latestTiered, 0)
		t.Sleep(time.Second)
		diff.Do(c, "held up", 11, kit.ListOffsets(topic, 0, latestTiered))
		kit.EndAndAwait(t, c, txn, p, false)
		kit.Fill(t, c, topic, 0, segmentValue(t, "e"), segmentValue(t, "f"))
		awaitOffset(t, c, topic, 0, earliestLocal, 6)
		for offset := range int64(6) {
			req := kit.Fetch(topic, 0, offset)
			req.IsolationLevel = 1
			diff.Do(c, fmt.Sprintf("committed from %d", offset), 12, req)
		}
		diff.Do(c, "producers", 0, kit.DescribeProducers(topic.Name, 0))
	})
	l.AddTiered("TIER/fetch/share_group", "FETCH-36", func(t *diff.T) {
		s := &shareReader{t: t, c: t.Dial(), v: 2, group: t.Name("g"), member: t.UUID("m1")}
		s.topic = inTier(t, s.c)
		t.Quiet(func() { s.begin(s.topic) })
		for i := range 6 {
			s.fetch(fmt.Sprint("fetch ", i), func(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 8000 })
		}
	})
	l.AddTiered("TIER/log_dirs_count_local_bytes", "FETCH-36", func(t *diff.T) {
		c := t.Dial()
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: inTier(t, c).Name, Partitions: []int32{0}}}
		var size int64
		// Kafka advances the local log start offset before it removes the segments.
		t.Until("one segment", tierTimeout, func() bool {
			size = diff.Do(c, "describe", 4, req).Dirs[0].Topics[0].Partitions[0].Size
			return size <= 200
		})
		t.Note("bytes", size)
	})
	l.Cases = append(l.Cases, diff.Case{Name: "TIER/fetch/quota", IDs: []string{"FETCH-37"}, Tiered: true,
		Exclusive: true, Run: func(t *diff.T) {
			const quota = "remote.log.manager.fetch.max.bytes.per.second"
			c := t.Dial()
			topic := inTier(t, c)
			diff.Do(c, "within", 12, kit.Fetch(topic, 0, 0))
			diff.Do(c, "set", 1, alter(brokerResource, "", opSet, quota+"=1"))
			settle(t)
			diff.Do(c, "beyond", 12, kit.Fetch(topic, 0, 1))
			diff.Do(c, "local", 12, kit.Fetch(topic, 0, 5))
			diff.Do(c, "remove", 1, alter(brokerResource, "", opDelete, quota))
			settle(t)
			diff.Do(c, "without", 12, kit.Fetch(topic, 0, 1))
		}})
}

func tieredDeletion(l *diff.List) {
	l.AddTiered("TIER/delete_records", "DREC-04 LOFF-06", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1, tiered, tinySegments, onlyActiveLocal)
		for i := range int64(4) {
			kit.Fill(t, c, topic, 0, kit.Values(t, strings.Repeat("a", 40), strings.Repeat("b", 40)).At(i*1000))
		}
		awaitOffset(t, c, topic, 0, earliestLocal, 6)
		diff.Do(c, "delete", 2, kit.DeleteRecords(topic, 0, 3))
		diff.Do(c, "before", 12, kit.Fetch(topic, 0, 2))
		diff.Do(c, "at", 12, kit.Fetch(topic, 0, 3))
		diff.Do(c, "by time", 11, kit.ListOffsets(topic, 0, t.Base()))
		listSpecial(c, "list", 11, topic)
		awaitObjects(t, topic, 2) // the segment with the log start offset stays
		diff.Do(c, "delete into the local log", 2, kit.DeleteRecords(topic, 0, 7))
		listSpecial(c, "afterwards", 11, topic)
		awaitObjects(t, topic, 0)
	})
	l.AddTiered("TIER/retention/bytes", "CFGT-03", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		setTopic(t, c, topic, "retention.bytes=400")
		awaitOffset(t, c, topic, 0, earliest, 3)
		t.Sleep(time.Second)
		listSpecial(c, "list", 11, topic)
		diff.Do(c, "before", 12, kit.Fetch(topic, 0, 2))
		diff.Do(c, "at", 12, kit.Fetch(topic, 0, 3))
		awaitObjects(t, topic, 2)
	})
	l.AddTiered("TIER/retention/time", "CFGT-02", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1, tiered, tinySegments, onlyActiveLocal)
		old := -(48 * time.Hour).Milliseconds()
		kit.Fill(t, c, topic, 0, segmentValue(t, "a").At(old), segmentValue(t, "b").At(old), segmentValue(t, "c"))
		awaitOffset(t, c, topic, 0, earliestLocal, 2)
		setTopic(t, c, topic, "retention.ms=172800000")
		awaitOffset(t, c, topic, 0, earliest, 2)
		// Both brokers advance the log start offset before they trim the leader epochs.
		t.Until("epochs trimmed", tierTimeout, func() bool {
			return diff.Do(c, "list", 11, kit.ListOffsets(topic, 0, latestTiered)).Topics[0].Partitions[0].LeaderEpoch < 0
		})
		listSpecial(c, "list", 11, topic)
	})
	l.AddTiered("TIER/copying_paused", "CFGT-22", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		setTopic(t, c, topic, "remote.log.copy.disable=true", "local.retention.bytes=-2")
		kit.Fill(t, c, topic, 0, segmentValue(t, "x").At(6000), segmentValue(t, "y").At(7000))
		t.Sleep(time.Second)
		listSpecial(c, "paused", 11, topic)
		diff.Do(c, "fetch", 12, kit.Fetch(topic, 0, 0))
		setTopic(t, c, topic, "remote.log.copy.disable=false", onlyActiveLocal)
		awaitOffset(t, c, topic, 0, earliestLocal, 7)
		diff.Do(c, "resumed", 12, kit.Fetch(topic, 0, 5))
	})
	l.AddTiered("TIER/disabled", "CFGT-22", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		setTopic(t, c, topic, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
		awaitOffset(t, c, topic, 0, earliest, 5)
		listSpecial(c, "list", 11, topic)
		diff.Do(c, "fetch", 12, kit.Fetch(topic, 0, 0))
		awaitObjects(t, topic, 0)
	})
}
