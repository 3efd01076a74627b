package kafkaversion

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// pinned returns a client that sends at most this version of the given APIs.
func pinned(t *testing.T, b *kbrokertest.Broker, version int16, keys []kmsg.Key, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	versions := kversion.Stable()
	for _, key := range keys {
		versions.SetMaxKeyVersion(int16(key), version)
	}
	return testkit.ClientOf(t, b.Addr(), append(opts, kgo.MaxVersions(versions))...)
}

func TestOld_producers_and_consumers_exchange_records_with_new_ones(t *testing.T) {
	b := start(t, "3.9")
	admin := testkit.ClientOf(t, b.Addr())
	sentAt := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for name, codec := range map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression()} {
		t.Run(name, func(t *testing.T) {
			testkit.CreateTopic(t, admin, name, 1, 1)
			var sent []*kgo.Record
			for version := range int16(4) {
				if name == "lz4" && version < 2 {
					continue // franz-go doesn't write the wrong checksum that lz4 has with magic 0
				}
				producer := pinned(t, b, version, []kmsg.Key{kmsg.Produce}, kgo.DisableIdempotentWrite(),
					kgo.ProducerBatchCompression(codec), kgo.DefaultProduceTopic(name), kgo.ProducerLinger(time.Minute))
				records := []*kgo.Record{{Key: []byte("k"), Value: []byte(strings.Repeat("compressible ", 50))},
					{Value: []byte{}}, {Key: fmt.Append(nil, version)}}
				for _, r := range records {
					r.Timestamp = sentAt
					producer.Produce(t.Context(), r, nil)
				}
				testkit.Check(t, producer.Flush(testkit.Within(t, timeout)))
				for _, r := range records {
					if version < 2 {
						r.Timestamp = time.UnixMilli(-1)
					}
				}
				sent = append(sent, records...)
			}
			for version := range int16(5) {
				if name == "lz4" && version < 2 {
					continue
				}
				const from = 1 // within the first batch
				consumer := pinned(t, b, version, []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets},
					kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().AtStart().Relative(from)}}))
				got, err := testkit.ReadUpTo(t, timeout, consumer, map[int32]int64{0: int64(len(sent))})
				if err != nil || len(got) != len(sent)-from {
					t.Fatalf("Fetch v%d: %d records, %v", version, len(got), err)
				}
				for i, r := range got {
					want := sent[from+i]
					if r.Offset != int64(from+i) || !sameBytes(r.Key, want.Key) || !sameBytes(r.Value, want.Value) ||
						version >= 2 && !r.Timestamp.Equal(want.Timestamp) {
						t.Errorf("Fetch v%d: got %+v, want %+v", version, r, want)
					}
				}
				consumer.Close()
			}
		})
	}
}

func sameBytes(a, b []byte) bool { return slices.Equal(a, b) && (a == nil) == (b == nil) }

func TestOld_consumers_read_past_transaction_markers(t *testing.T) {
	b := start(t, "3.9", kbrokertest.Topic("t", 1))
	producer := testkit.ClientOf(t, b.Addr(), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	for _, value := range []string{"first", "second"} {
		testkit.Transact(t, producer, kgo.TryCommit, kgo.StringRecord(value))
	}
	// The limit lets the broker read one batch at a time, so that it finds only the marker at offset 1.
	req := testkit.FetchRequest("t", 1)
	req.Topics[0].Partitions[0].PartitionMaxBytes = 1
	got := send[*kmsg.FetchResponse](t, b, 3, req).Topics[0].Partitions[0]
	var m kmsg.MessageV1
	if err := m.ReadFrom(got.RecordBatches); err != nil || m.Offset != 2 || string(m.Value) != "second" {
		t.Errorf("error %d, message %+v, %v", got.ErrorCode, m, err)
	}
}

func TestOld_consumers_get_an_error_for_records_that_cannot_be_converted(t *testing.T) {
	b := start(t, "3.9", kbrokertest.Topic("zstd", 1))
	_, err := kadm.NewClient(testkit.ClientOf(t, b.Addr())).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"message.downconversion.enable": new("false")}, "disabled")
	testkit.Check(t, err)
	records := batch.NewBuilder().SetCodec(batch.Zstd, batch.DefaultLevel).Append(1, nil, []byte("a")).Build()
	for topic, want := range map[string]*kerr.Error{"zstd": kerr.UnsupportedCompressionType,
		"disabled": kerr.UnsupportedVersion} {
		send[*kmsg.ProduceResponse](t, b, 7, testkit.ProduceRequest(topic, 0, 1, records))
		got := send[*kmsg.FetchResponse](t, b, 3, testkit.FetchRequest(topic, 0)).Topics[0].Partitions[0]
		if got.ErrorCode != want.Code {
			t.Errorf("%s: error %d, want %v", topic, got.ErrorCode, want)
		}
	}
}

func TestOld_versions_of_offsets_and_admin_requests_work(t *testing.T) {
	b := start(t, "2.8")
	for version := range int16(2) {
		name := fmt.Sprint("v", version)
		admin := kadm.NewClient(pinned(t, b, version, []kmsg.Key{kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.OffsetCommit,
			kmsg.OffsetFetch, kmsg.OffsetForLeaderEpoch, kmsg.DescribeLogDirs}))
		ctx := testkit.Within(t, timeout)
		_, err := admin.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": new("86400000")}, name)
		testkit.Check(t, err)
		testkit.Produce(t, testkit.ClientOf(t, b.Addr(), kgo.RecordPartitioner(kgo.ManualPartitioner())),
			&kgo.Record{Topic: name})

		var offsets kadm.Offsets
		offsets.AddOffset(name, 0, 7, -1)
		testkit.Check(t, admin.CommitAllOffsets(ctx, name, offsets))
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Group, fetch.Topics = name, []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{0, 1}}}
		if got := send[*kmsg.OffsetFetchResponse](t, b, version, fetch).Topics[0].Partitions; got[0].Offset != 7 ||
			got[1].Offset != -1 {
			t.Errorf("OffsetFetch v%d: %+v", version, got)
		}

		var epochs kadm.OffsetForLeaderEpochRequest
		epochs.Add(name, 0, 0)
		if ends, err := admin.OffsetForLeaderEpoch(ctx, epochs); err != nil || ends[name][0].EndOffset != 1 {
			t.Errorf("OffsetForLeaderEpoch v%d: %+v, %v", version, ends, err)
		}
		if dirs, err := admin.DescribeAllLogDirs(ctx, nil); err != nil || dirs[1].Size() == 0 {
			t.Errorf("DescribeLogDirs v%d: %+v, %v", version, dirs, err)
		}

		describe := kmsg.NewPtrDescribeConfigsRequest()
		describe.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
			ResourceName: name, ConfigNames: []string{"cleanup.policy", "retention.ms"}}}
		if got := send[*kmsg.DescribeConfigsResponse](t, b, 0, describe).Resources[0].Configs; len(got) != 2 ||
			*got[0].Value != "delete" || *got[1].Value != "86400000" {
			t.Errorf("DescribeConfigs v0: %+v", got)
		}
		_, err = admin.DeleteTopic(ctx, name)
		testkit.Check(t, err)
	}
}

func TestACLs_of_version_0_are_literal(t *testing.T) {
	b := start(t, "3.9", kbrokertest.Set("super.users", "User:ANONYMOUS"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	admin := kadm.NewClient(pinned(t, b, 0, []kmsg.Key{kmsg.CreateACLs, kmsg.DescribeACLs, kmsg.DeleteACLs}))
	ctx := testkit.Within(t, timeout)
	acl := kadm.NewACLs().Topics("t").Allow("User:a").AllowHosts("*").Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral)
	if created, err := admin.CreateACLs(ctx, acl); err != nil || created[0].Err != nil {
		t.Fatalf("CreateACLs: got %+v, %v, want no error", created, err)
	}
	for _, client := range []*kadm.Client{admin, kadm.NewClient(testkit.ClientOf(t, b.Addr()))} {
		if described, err := client.DescribeACLs(ctx, acl); err != nil || len(described[0].Described) != 1 {
			t.Errorf("DescribeACLs: got %+v, %v, want one ACL", described, err)
		}
	}
	if deleted, err := admin.DeleteACLs(ctx, acl); err != nil || len(deleted[0].Deleted) != 1 {
		t.Errorf("DeleteACLs: got %+v, %v, want one deleted ACL", deleted, err)
	}
}

func TestTopic_settings_are_those_of_the_release_and_outlive_it(t *testing.T) {
	dir := kbrokertest.Dir(t.TempDir())
	old := start(t, "3.5", dir)
	admin := kadm.NewClient(testkit.ClientOf(t, old.Addr()))
	for topic, tc := range map[string]struct {
		key, value string
		want       error
	}{
		"limited": {"message.timestamp.difference.max.ms", "60000", nil},
		"plain":   {"message.format.version", "2.8", nil},
		"invalid": {"message.downconversion.enable", "maybe", kerr.InvalidConfig},
		"newer":   {"compression.gzip.level", "1", kerr.InvalidConfig},
	} {
		_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{tc.key: &tc.value}, topic)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s=%s: %v, want %v", tc.key, tc.value, err, tc.want)
		}
	}
	produceTomorrow := func(b *kbrokertest.Broker, topic string) error {
		records := batch.NewBuilder().Append(time.Now().Add(24*time.Hour).UnixMilli(), nil, []byte("a")).Build()
		resp := send[*kmsg.ProduceResponse](t, b, 9, testkit.ProduceRequest(topic, 0, 1, records))
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if plain, limited := produceTomorrow(old, "plain"), produceTomorrow(old, "limited"); plain != nil ||
		!errors.Is(limited, kerr.InvalidTimestamp) {
		t.Errorf("tomorrow's timestamp: %v by default, %v with a limit", plain, limited)
	}
	testkit.Check(t, old.Stop())

	latest := start(t, "4.4", dir)
	if err := produceTomorrow(latest, "plain"); !errors.Is(err, kerr.InvalidTimestamp) {
		t.Errorf("tomorrow's timestamp in 4.4: %v", err)
	}
	client := testkit.ClientOf(t, latest.Addr(), kgo.ConsumeTopics("plain"))
	if got := testkit.Poll(t, client, 1); got[0] != "a" {
		t.Errorf("records: %q", got)
	}
	altered, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "retention.ms", Value: new("1000")}}, "plain")
	if err != nil || altered[0].Err != nil {
		t.Errorf("altering a topic that has a removed setting: %+v, %v", altered, err)
	}
}
