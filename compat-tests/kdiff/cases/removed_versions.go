package cases

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// removedVersions covers the request versions that Kafka 4.0 removed (KIP-896). They run only with -older.
func removedVersions(all *diff.List) {
	var l diff.List
	producingMessageSets(&l)
	fetchingMessageSets(&l)
	removedOffsetVersions(&l)
	removedAdminVersions(&l)
	for _, c := range l.Cases {
		c.Before40 = true
		all.Cases = append(all.Cases, c)
	}
}

// message encodes a message of magic 0 or 1.
func message(offset int64, magic, attributes int8, timestamp int64, key, value []byte) []byte {
	b := (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Key: key, Value: value}).AppendTo(nil)
	if magic == 1 {
		b = (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Key: key,
			Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
	return b
}

// messageSet returns three messages, in a wrapper if there is a codec.
func messageSet(t *diff.T, magic int8, codec int) []byte {
	return wrapped(t, magic, codec, slices.Concat(message(0, magic, 0, t.Base()+5, []byte("k"), []byte("a")),
		message(1, magic, 0, t.Base()+9, nil, []byte{}), message(2, magic, 0, t.Base(), []byte{}, nil)))
}

func wrapped(t *diff.T, magic int8, codec int, set []byte) []byte {
	if codec == kit.None {
		return set
	}
	return message(2, magic, int8(codec), t.Base()+9, nil, kit.Compress(set, codec))
}

func producingMessageSets(l *diff.List) {
	produce := func(name string, versions []int16, records func(t *diff.T) []byte, configs ...string) {
		l.Each("OLD/produce/"+name, "", versions, func(t *diff.T, v int16) {
			c := t.Dial()
			topic := kit.NewTopic(t, c, "t", 1, configs...)
			diff.Do(c, "produce", v, kit.Produce(topic, 0, records(t)))
			diff.Do(c, "fetch", 11, kit.Fetch(topic, 0, 0))
		})
	}
	for magic := range int8(2) {
		for codec := range kit.Zstd + 1 {
			produce(fmt.Sprintf("magic_%d/codec_%d", magic, codec), diff.Range(0, 3),
				func(t *diff.T) []byte { return messageSet(t, magic, codec) })
		}
	}
	plain := func(t *diff.T) []byte { return messageSet(t, 1, kit.None) }
	v2 := diff.Versions(2)
	produce("log_append_time", diff.Range(0, 2), plain, "message.timestamp.type=LogAppendTime")
	produce("recompressed", v2, plain, "compression.type=gzip")
	produce("compacted", v2, plain, "cleanup.policy=compact")
	produce("too_large", v2, plain, "max.message.bytes=20")
	produce("too_old", v2, plain, "message.timestamp.difference.max.ms=1000")
	for name, records := range map[string]func(t *diff.T) []byte{
		"batch":     func(t *diff.T) []byte { return kit.Values(t, "a").Bytes() },
		"future":    func(t *diff.T) []byte { return message(0, 1, 0, t.Base()+1e10, nil, []byte("a")) },
		"truncated": func(t *diff.T) []byte { return plain(t)[:50] },
		"wrong_crc": func(t *diff.T) []byte { return append(plain(t)[:35], 'x') },
		"both_magics": func(t *diff.T) []byte {
			return slices.Concat(messageSet(t, 0, kit.None), plain(t))
		},
		"append_time_bit": func(t *diff.T) []byte { return message(0, 1, 8, t.Base(), nil, []byte("a")) },
		"two_wrappers":    func(t *diff.T) []byte { return slices.Repeat(messageSet(t, 1, kit.Gzip), 2) },
		"nested":          func(t *diff.T) []byte { return wrapped(t, 1, kit.Gzip, messageSet(t, 1, kit.Gzip)) },
		"inner_magic":     func(t *diff.T) []byte { return wrapped(t, 1, kit.Gzip, messageSet(t, 0, kit.None)) },
		"null_wrapper":    func(t *diff.T) []byte { return message(0, 1, kit.Gzip, t.Base(), nil, nil) },
		"empty_wrapper":   func(t *diff.T) []byte { return wrapped(t, 1, kit.Gzip, nil) },
	} {
		produce(name, v2, records)
	}
}

func fetchingMessageSets(l *diff.List) {
	fetch := func(name string, run func(t *diff.T, c *diff.Conn, topic kit.Topic, v int16), configs ...string) {
		l.Each("OLD/fetch/"+name, "", diff.Range(0, 3), func(t *diff.T, v int16) {
			c := t.Dial()
			run(t, c, kit.NewTopic(t, c, "t", 1, configs...), v)
		})
	}
	read := func(codec int) func(*diff.T, *diff.Conn, kit.Topic, int16) {
		return func(t *diff.T, c *diff.Conn, topic kit.Topic, v int16) {
			b := kit.Pairs(t, "k", "a", "l", "b", "m", "c").Compressed(codec)
			b.Records[0].Headers = []kit.Header{{Key: "h", Value: []byte("dropped")}}
			b.Records[1].Key, b.Records[2].Value = nil, nil
			kit.Fill(t, c, topic, 0, kit.Values(t, "first"), b)
			for _, offset := range []int64{1, 2, 4, 5} {
				diff.Do(c, fmt.Sprint("from ", offset), v, kit.Fetch(topic, 0, offset))
			}
		}
	}
	for codec := range kit.Zstd + 1 {
		fetch(fmt.Sprint("codec_", codec), read(codec))
	}
	fetch("log_append_time", read(kit.None), "message.timestamp.type=LogAppendTime")
	fetch("log_append_time_gzip", read(kit.Gzip), "message.timestamp.type=LogAppendTime")
	fetch("conversion_disabled", read(kit.None), "message.downconversion.enable=false")
	fetch("small_limit", func(t *diff.T, c *diff.Conn, topic kit.Topic, v int16) {
		kit.Fill(t, c, topic, 0, kit.Values(t, string(slices.Repeat([]byte("x"), 300))), kit.Values(t, "b"))
		req := kit.Fetch(topic, 0, 0)
		req.Topics[0].Partitions[0].PartitionMaxBytes = 100
		resp := diff.Do(c, "fetch", v, req)
		t.Note("has bytes", len(resp.Topics[0].Partitions[0].RecordBatches) > 0)
	})
	fetch("unknown_partition", func(_ *diff.T, c *diff.Conn, topic kit.Topic, v int16) {
		diff.Do(c, "fetch", v, kit.Fetch(topic, 7, 0))
	})
	fetch("waits", func(_ *diff.T, c *diff.Conn, topic kit.Topic, v int16) {
		req := kit.Fetch(topic, 0, 0)
		req.MaxWaitMillis = 1000
		diff.Do(c, "fetch", v, req, diff.Waits(time.Second))
	})
	fetch("transactions", func(t *diff.T, c *diff.Conn, topic kit.Topic, v int16) {
		txn := t.Name("x")
		p := kit.NewProducer(t, c, txn)
		kit.FillTxn(t, c, txn, topic, 0, kit.Values(t, "aborted").InTxn(p, 0))
		kit.EndAndAwait(t, c, txn, p, false)
		kit.Fill(t, c, topic, 0, kit.Values(t, "plain"))
		diff.Do(c, "fetch", v, kit.Fetch(topic, 0, 0))
		diff.Do(c, "from the marker", v, kit.Fetch(topic, 0, 1))
	})
}

func removedOffsetVersions(l *diff.List) {
	l.Add("OLD/list_offsets/v0", "", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 2)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a", "b"))
		for partition := range int32(3) {
			for i, timestamp := range []int64{-1, -2, -3, 0, t.Base() - 1, t.Base() + 1e10} {
				for _, limit := range []int32{0, 1, 5} {
					req := kit.ListOffsets(topic, partition, timestamp)
					req.Topics[0].Partitions[0].MaxNumOffsets = limit
					diff.Do(c, fmt.Sprintf("partition %d, time %d, limit %d", partition, i, limit), 0, req)
				}
			}
		}
	})
	l.Each("OLD/commit", "", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		topic, group := kit.SettledTopic(t, c, "t", 2), t.Name("g")
		diff.Do(c, "commit", v, kit.Commit(group, topic, 0, 7))
		diff.Do(c, "unknown partition", v, kit.Commit(group, topic, 5, 7))
		diff.Do(c, "fetch", v, kit.Committed(group, topic, 0, 1))
	})
	l.Add("OLD/commit_as_member/v1", "", func(t *diff.T) {
		c := t.Dial()
		topic, m := kit.SettledTopic(t, c, "t", 1), kit.JoinAndSync(t, c, t.Name("g"))
		diff.Do(c, "commit", 1, kit.CommitAs(m, topic, 0, 7))
		m.Generation++
		diff.Do(c, "wrong generation", 1, kit.CommitAs(m, topic, 0, 8))
		diff.Do(c, "fetch", 1, kit.Committed(m.Group, topic, 0))
	})
	l.Each("OLD/epoch_end", "", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a"))
		diff.Do(c, "current", v, kit.EpochEnd(topic, 0, kit.LeaderEpoch(t, c, topic, 0)))
		diff.Do(c, "unknown partition", v, kit.EpochEnd(topic, 3, 0))
	})
}

func removedAdminVersions(l *diff.List) {
	l.Each("OLD/create_and_delete", "", diff.Range(0, 1), func(t *diff.T, v int16) {
		c, name := t.Dial(), t.Name("t")
		diff.Do(c, "create", v, kit.CreateTopic(name, 2, "retention.ms=1000"))
		kit.AwaitTopic(t, c, name)
		diff.Do(c, "again", v, kit.CreateTopic(name, 2))
		diff.Do(c, "invalid", v, kit.CreateTopic(t.Name("u"), 0))
		diff.Do(c, "delete", 0, kit.DeleteTopic(name))
		diff.Do(c, "delete unknown", 0, kit.DeleteTopic(t.Name("u")))
	})
	l.Add("OLD/describe_configs/v0", "", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1, "retention.ms=1000", "message.timestamp.difference.max.ms=5")
		diff.Do(c, "topic", 0, describeConfig(kmsg.ConfigResourceTypeTopic, topic.Name))
		diff.Do(c, "unknown", 0, describeConfig(kmsg.ConfigResourceTypeTopic, t.Name("u")))
		diff.Do(c, "broker", 0, describeConfig(kmsg.ConfigResourceTypeBroker, "1", "num.partitions",
			"auto.create.topics.enable", "inter.broker.protocol.version"))
	})
	l.Add("OLD/acls_and_tokens/v0", "", func(t *diff.T) {
		c := t.Dial()
		diff.Do(c, "create ACL", 0, aclsFor("User:a", "Read Topic t"))
		diff.Do(c, "describe ACLs", 0, describeACLs(func(*kmsg.DescribeACLsRequest) {}))
		diff.Do(c, "delete ACLs", 0, kmsg.NewPtrDeleteACLsRequest())
		diff.Do(c, "create token", 0, kmsg.NewPtrCreateDelegationTokenRequest())
		diff.Do(c, "renew token", 0, kmsg.NewPtrRenewDelegationTokenRequest())
		diff.Do(c, "expire token", 0, kmsg.NewPtrExpireDelegationTokenRequest())
		diff.Do(c, "describe tokens", 0, kmsg.NewPtrDescribeDelegationTokenRequest())
	})
	l.Add("OLD/log_dirs/v0", "", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1)
		describe := kmsg.NewPtrDescribeLogDirsRequest()
		describe.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}
		diff.Do(c, "describe", 0, describe, diff.Own("Dirs[].Topics"))
		diff.Do(c, "move", 0, moveTo(logDir(t, c), topic.Name, 0))
	})
}
