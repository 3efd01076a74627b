package kbrokertest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

// metadata requests a topic's metadata, which may create the topic.
func (k *settingsBroker) metadata(t *testing.T, topic string) kmsg.MetadataResponseTopic {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = true
	asked := kmsg.NewMetadataRequestTopic()
	asked.Topic = &topic
	req.Topics = append(req.Topics, asked)
	return ask[*kmsg.MetadataResponse](t, k.cl, req).Topics[0]
}

// create creates a topic with the default numbers of partitions and replicas.
func (k *settingsBroker) create(t *testing.T, topic string) (partitions, replicas int, err error) {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	row := kmsg.NewCreateTopicsRequestTopic()
	row.Topic, row.NumPartitions, row.ReplicationFactor = topic, -1, -1
	req.Topics, req.TimeoutMillis = append(req.Topics, row), 5000
	got := ask[*kmsg.CreateTopicsResponse](t, k.cl, req).Topics[0]
	return int(got.NumPartitions), int(got.ReplicationFactor), kerr.ErrorForCode(got.ErrorCode)
}

func TestCFGB_01_auto_create_topics_enable_decides_whether_Metadata_creates_a_topic(t *testing.T) {
	for value, want := range map[string]*kerr.Error{"true": nil, "false": kerr.UnknownTopicOrPartition} {
		k := newSettingsBroker(t, kbrokertest.Set("auto.create.topics.enable", value))
		if err := kerr.ErrorForCode(k.metadata(t, "a").ErrorCode); !same(err, want) {
			t.Errorf("Metadata with auto.create.topics.enable=%s: got error %v, want %v", value, err, want)
		}
		if _, _, err := k.create(t, "b"); err != nil {
			t.Errorf("CreateTopics with auto.create.topics.enable=%s: %v", value, err)
		}
	}
}

func same(err error, want *kerr.Error) bool {
	if want == nil {
		return err == nil
	}
	return errors.Is(err, want)
}

func TestCFGB_02_num_partitions_and_default_replication_factor_apply_to_new_topics(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("num.partitions", "3"), kbrokertest.Set("default.replication.factor", "2"))
	expect.Equal(t, "partitions of an automatically created topic", len(k.metadata(t, "made-on-first-use").Partitions), 3)
	if partitions, replicas, err := k.create(t, "made-on-purpose"); partitions != 3 || replicas != 1 || err != nil {
		// There is only one broker.
		t.Errorf("CreateTopics: got %d partitions, %d replicas, %v, want 3 and 1", partitions, replicas, err)
	}
	k = newSettingsBroker(t, kbrokertest.Flag("profile", "production"), kbrokertest.Set("default.replication.factor", "2"))
	if _, _, err := k.create(t, "t"); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("creating 2 replicas in production: got error %v, want INVALID_REPLICATION_FACTOR", err)
	}
	k = newSettingsBroker(t)
	if partitions, replicas, err := k.create(t, "t"); partitions != 1 || replicas != 1 || err != nil {
		t.Errorf("CreateTopics by default: got %d partitions, %d replicas, %v, want 1 and 1", partitions, replicas, err)
	}
}

func TestCFGB_03_delete_topic_enable_false_rejects_deletions(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("delete.topic.enable", "false"), kbrokertest.Topic("t", 1))
	for version, want := range map[int16]*kerr.Error{
		1: kerr.InvalidRequest, 2: kerr.InvalidRequest, 3: kerr.TopicDeletionDisabled, 4: kerr.TopicDeletionDisabled,
		5: kerr.TopicDeletionDisabled, 6: kerr.TopicDeletionDisabled,
	} {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(20, version)
		req := kmsg.NewPtrDeleteTopicsRequest()
		name := "t"
		topic := kmsg.NewDeleteTopicsRequestTopic()
		topic.Topic = &name
		req.TopicNames, req.Topics, req.TimeoutMillis = []string{name}, append(req.Topics, topic), 5000
		resp := ask[*kmsg.DeleteTopicsResponse](t, client(t, k.b, kgo.MaxVersions(versions)), req)
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); resp.Version != version || !same(err, want) {
			t.Errorf("DeleteTopics v%d: got v%d with error %v, want %v", version, resp.Version, err, want)
		}
	}
	if code := k.metadata(t, "t").ErrorCode; code != 0 {
		t.Errorf("Metadata after the rejected deletions: got error %v, want none", kerr.ErrorForCode(code))
	}
}

func TestCFGB_04_fetch_max_bytes_limits_a_response_but_allows_one_batch(t *testing.T) {
	sizes := func(setting ...kbrokertest.Option) (n int) {
		k := newSettingsBroker(t, setting...)
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes = 1 << 30
		for _, topic := range []string{"a", "b", "c"} {
			k.mustSend(t, k.named(t, topic, nil), record(time.Now(), 100_000))
			req.Topics = append(req.Topics, testkit.FetchRequest(topic, 0).Topics...)
		}
		for _, topic := range ask[*kmsg.FetchResponse](t, k.cl, req).Topics {
			n += len(topic.Partitions[0].RecordBatches)
		}
		return n
	}
	if n := sizes(); n < 300_000 {
		t.Errorf("fetched %d bytes by default, want at least 300,000", n)
	}
	if n := sizes(kbrokertest.Set("fetch.max.bytes", "1024")); n < 100_000 || n > 102_000 { // always one batch
		t.Errorf("fetched %d bytes with fetch.max.bytes=1024, want one batch of about 100,000", n)
	}
}

const offsetsTopic = "__consumer_offsets"

// producers returns the producer ids that a topic's log remembers.
func (k *settingsBroker) producers(t *testing.T, topic string) (ids []int64) {
	t.Helper()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	row := ask[*kmsg.DescribeProducersResponse](t, k.cl, req).Topics[0].Partitions[0]
	if row.ErrorCode != 0 {
		t.Fatalf("DescribeProducers: %v", kerr.ErrorForCode(row.ErrorCode))
	}
	for _, p := range row.ActiveProducers {
		ids = append(ids, p.ProducerID)
	}
	return ids
}

func TestCFGB_15_producer_id_expiration_ms_applies_immediately(t *testing.T) {
	check := kbrokertest.Set("producer.id.expiration.check.interval.ms", checkMillis)
	sent := func(id int64) []byte {
		return batch.NewBuilder().SetProducer(id, 0, 0).Append(time.Now().UnixMilli(), []byte("k"), nil).Build()
	}
	k := newSettingsBroker(t, check)
	topic := k.topic(t, nil)
	forget := func(topic string, id int64) {
		t.Helper()
		until(t, "the producer is forgotten", func() bool { return len(k.producers(t, topic)) == 0 })
		if k.mustSend(t, topic, sent(id)).BaseOffset != k.offset(t, topic, -1)-1 {
			t.Error("an expired producer's repeated batch was treated as a duplicate, want it appended")
		}
		until(t, "the producer is forgotten again", func() bool { return len(k.producers(t, topic)) == 0 })
	}
	for i, r := range []struct {
		name string
		set  func(value string)
		end  func()
	}{
		{"cluster", func(v string) { k.set(t, clusterDefault, "producer.id.expiration.ms", v) },
			func() { k.unset(t, clusterDefault, "producer.id.expiration.ms") }},
		{"broker", func(v string) { k.set(t, thisBroker, "producer.id.expiration.ms", v) },
			func() { k.unset(t, thisBroker, "producer.id.expiration.ms") }},
	} {
		id := int64(1000 + i)
		k.mustSend(t, topic, sent(id))
		if got := k.producers(t, topic); !slices.Equal(got, []int64{id}) {
			t.Fatalf("%s: producers before the change: got %v, want only %d", r.name, got, id)
		}
		r.set("1")
		forget(topic, id)
		later := k.topic(t, nil)
		k.mustSend(t, later, sent(id))
		forget(later, id)
		r.end()
	}
	k.mustSend(t, topic, sent(2000))
	expect.Equal(t, "producers after the setting's removal", k.producers(t, topic), []int64{2000})
	k = newSettingsBroker(t, check, kbrokertest.Set("producer.id.expiration.ms", "1"))
	topic = k.topic(t, nil)
	k.mustSend(t, topic, sent(1))
	forget(topic, 1)
	k.set(t, clusterDefault, "producer.id.expiration.ms", "600000")
	k.mustSend(t, topic, sent(2))
	expect.Equal(t, "producers after raising the static value", k.producers(t, topic), []int64{2})
}

func TestCFGB_19_max_incremental_fetch_session_cache_slots_limits_the_sessions(t *testing.T) {
	for value, want := range map[string]bool{"0": false, "1": true} {
		k := newSettingsBroker(t, kbrokertest.Set("max.incremental.fetch.session.cache.slots", value),
			kbrokertest.Topic("t", 1))
		session := func() int32 {
			req := testkit.FetchRequest("t", 0)
			req.SessionEpoch = 0
			return ask[*kmsg.FetchResponse](t, k.cl, req).SessionID
		}
		if got := session() != 0; got != want {
			t.Errorf("whether a fetch gets a session with %s slots: got %t, want %t", value, got, want)
		}
		if session() != 0 {
			t.Errorf("a second fetch got a session with %s slots, want none", value)
		}
	}
}

func TestCFGB_19_max_request_partition_size_limit_paginates_DescribeTopicPartitions(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("max.request.partition.size.limit", "2"), kbrokertest.Topic("t", 3))
	cl := client(t, k.b)
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	topic := kmsg.NewDescribeTopicPartitionsRequestTopic()
	topic.Topic = "t"
	req.Topics, req.ResponsePartitionLimit = append(req.Topics, topic), 100
	resp := ask[*kmsg.DescribeTopicPartitionsResponse](t, cl, req)
	if len(resp.Topics[0].Partitions) != 2 || resp.NextCursor == nil || resp.NextCursor.Partition != 2 {
		t.Errorf("got %d partitions and the cursor %+v, want 2 and a cursor at partition 2",
			len(resp.Topics[0].Partitions), resp.NextCursor)
	}
}

// With the default of five minutes, retention doesn't run during this test.
func TestCFGB_06_log_retention_check_interval_ms_decides_when_retention_runs(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("log.retention.check.interval.ms", "300000"))
	often := newSettingsBroker(t, kbrokertest.Set("log.retention.check.interval.ms", checkMillis))
	for _, k := range []*settingsBroker{k, often} {
		k.mustSend(t, k.named(t, "t", map[string]string{"retention.ms": "1"}), record(old(), 10))
	}
	until(t, "the old record goes", func() bool { return often.offset(t, "t", -2) == 1 })
	expect.Equal(t, "the log start offset before the first retention check", k.offset(t, "t", -2), 0)
}

func TestCFGB_16_transaction_state_topic_is_created_with_its_configs(t *testing.T) {
	for _, c := range []struct {
		options      []kbrokertest.Option
		partitions   int
		segmentBytes string
	}{
		{nil, 50, "104857600"},
		{[]kbrokertest.Option{kbrokertest.Set("transaction.state.log.num.partitions", "2"),
			kbrokertest.Set("transaction.state.log.segment.bytes", "3000000")}, 2, "3000000"},
	} {
		k := newSettingsBroker(t, append(c.options, kbrokertest.Set("transaction.state.log.replication.factor", "3"),
			kbrokertest.Set("transaction.state.log.min.isr", "2"))...)
		// A topic with one replica can't require two in sync.
		k.hasInternal(t, "__transaction_state", c.partitions, map[string]string{"segment.bytes": c.segmentBytes,
			"cleanup.policy": "compact", "min.insync.replicas": "1"})
	}
}

// This test checks what tools see of a broker with default settings. "null" means no value.
func TestBrokerSettings_defaults_are_those_of_Kafka(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Flag("profile", "production"))
	for id, settings := range map[string]string{
		"CFGB_02": "num.partitions=1 default.replication.factor=1",
		"CFGB_03": "delete.topic.enable=true",
		"CFGB_04": "message.max.bytes=1048588 fetch.max.bytes=57671680 socket.request.max.bytes=104857600",
		"CFGB_05": "log.retention.hours=168 log.retention.minutes=null log.retention.ms=null log.retention.bytes=-1 " +
			"log.segment.bytes=1073741824 log.roll.hours=168 log.cleanup.policy=delete",
		"CFGB_06": "log.segment.delete.delay.ms=60000",
		"CFGB_07": "log.message.timestamp.type=CreateTime log.message.timestamp.before.max.ms=9223372036854775807 " +
			"log.message.timestamp.after.max.ms=3600000",
		"CFGB_08": "compression.type=producer compression.gzip.level=-1 compression.lz4.level=9 compression.zstd.level=3",
		"CFGB_09": "offsets.topic.num.partitions=50 offsets.topic.replication.factor=3 " +
			"offsets.topic.segment.bytes=104857600 offsets.topic.compression.codec=0",
		"CFGB_10": "offsets.retention.minutes=10080 offsets.retention.check.interval.ms=600000 " +
			"offset.metadata.max.bytes=4096 offsets.commit.timeout.ms=5000",
		"CFGB_11": "group.initial.rebalance.delay.ms=3000 group.min.session.timeout.ms=6000 " +
			"group.max.session.timeout.ms=1800000 group.max.size=2147483647",
		"CFGB_12": "group.consumer.session.timeout.ms=45000 group.consumer.min.session.timeout.ms=45000 " +
			"group.consumer.max.session.timeout.ms=60000 group.consumer.heartbeat.interval.ms=5000 " +
			"group.consumer.min.heartbeat.interval.ms=5000 group.consumer.max.heartbeat.interval.ms=15000 " +
			"group.consumer.max.size=2147483647 group.consumer.assignors=uniform,range " +
			"group.consumer.migration.policy=bidirectional group.consumer.assignment.interval.ms=1000 " +
			"group.consumer.min.assignment.interval.ms=0 group.consumer.max.assignment.interval.ms=15000",
		"CFGB_13": "group.share.session.timeout.ms=45000 group.share.heartbeat.interval.ms=5000 group.share.max.size=200 " +
			"group.share.record.lock.duration.ms=30000 " +
			"group.share.min.record.lock.duration.ms=15000 group.share.max.record.lock.duration.ms=60000 " +
			"group.share.delivery.count.limit=5 group.share.min.delivery.count.limit=2 " +
			"group.share.max.delivery.count.limit=10 group.share.partition.max.record.locks=2000 " +
			"group.share.min.partition.max.record.locks=100 group.share.max.partition.max.record.locks=4000 " +
			"group.share.max.share.sessions=2000 group.share.assignment.interval.ms=1000",
		"CFGB_14": "group.streams.session.timeout.ms=45000 group.streams.heartbeat.interval.ms=5000 " +
			"group.streams.initial.rebalance.delay.ms=3000 group.streams.num.standby.replicas=0 " +
			"group.streams.max.standby.replicas=2 group.streams.max.size=2147483647",
		"CFGB_15": "transaction.max.timeout.ms=900000 transactional.id.expiration.ms=604800000 " +
			"transaction.abort.timed.out.transaction.cleanup.interval.ms=10000 " +
			"producer.id.expiration.ms=86400000 transaction.partition.verification.enable=true",
		"CFGB_16": "transaction.state.log.num.partitions=50 transaction.state.log.replication.factor=3 " +
			"transaction.state.log.min.isr=2 transaction.state.log.segment.bytes=104857600",
		"CFGB_17": "min.insync.replicas=1 unclean.leader.election.enable=false replica.lag.time.max.ms=30000 " +
			"auto.leader.rebalance.enable=true leader.imbalance.check.interval.seconds=300",
		"CFGB_18": "connections.max.idle.ms=600000 max.connections=2147483647 max.connections.per.ip=2147483647 " +
			"max.connections.per.ip.overrides= max.connection.creation.rate=2147483647",
		"CFGB_19": "max.incremental.fetch.session.cache.slots=1000 max.request.partition.size.limit=2000",
		"CFGB_20": "sasl.enabled.mechanisms=GSSAPI connections.max.reauth.ms=0 sasl.server.max.receive.size=524288 " +
			"connection.failed.authentication.delay.ms=100 ssl.client.auth=none " +
			"ssl.principal.mapping.rules=DEFAULT",
		"CFGB_21": "authorizer.class.name=",
		"CFGB_22": "quota.window.num=11 quota.window.size.seconds=1 controller.quota.window.num=11 " +
			"controller.quota.window.size.seconds=1",
		"CFGB_25": "delegation.token.secret.key=null delegation.token.max.lifetime.ms=604800000 " +
			"delegation.token.expiry.time.ms=86400000",
		"CFGB_26": "telemetry.max.bytes=1048576",
		"CFGB_27": "log.cleaner.enable=true log.cleaner.threads=1 log.cleaner.dedupe.buffer.size=134217728 " +
			"log.cleaner.io.buffer.size=524288 log.cleaner.backoff.ms=15000",
	} {
		for _, setting := range strings.Fields(settings) {
			key, want, _ := strings.Cut(setting, "=")
			value, source := k.shown(t, thisBroker, key)
			wantSource := config.SourceDefault
			if key == "min.insync.replicas" {
				wantSource = config.SourceDynamicDefaultBroker
			}
			if value != want || source != wantSource {
				t.Errorf("%s: %s is %q from source %d, want %q", id, key, value, source, want)
			}
		}
	}
	// Settings that Kafka no longer has aren't shown: inter.broker.protocol.version, log.message.format.version
	// (CFGB-28), super.users.
	req := kmsg.NewPtrDescribeConfigsRequest()
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, "1"
	resource.ConfigNames = []string{"inter.broker.protocol.version", "log.message.format.version", "super.users",
		"allow.everyone.if.no.acl.found"}
	req.Resources = append(req.Resources, resource)
	if got := ask[*kmsg.DescribeConfigsResponse](t, k.cl, req).Resources[0]; got.ErrorCode != 0 || len(got.Configs) != 0 {
		t.Errorf("DescribeConfigs: got %+v, want no error and no configs", got)
	}
}

// A single node has nothing to throttle. But the tool that moves partitions sets, reads and removes these settings.
func TestCFGB_24_throttles_are_stored_and_shown(t *testing.T) {
	k := newSettingsBroker(t)
	for _, key := range []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate",
		"replica.alter.log.dirs.io.max.bytes.per.second"} {
		k.set(t, thisBroker, key, "1000")
		k.shows(t, thisBroker, key, "1000", config.SourceDynamicBroker)
		k.unset(t, thisBroker, key)
		k.set(t, clusterDefault, key, "2000")
		k.shows(t, thisBroker, key, "2000", config.SourceDynamicDefaultBroker)
		k.unset(t, clusterDefault, key)
	}
}

// Dynamic configs override the static configs of the next startup. After they are removed, the static configs apply.
func TestSettings_CFGAPI_02_survive_a_restart(t *testing.T) {
	k := newSettingsBroker(t)
	topic := k.topic(t, map[string]string{"retention.ms": "70000"})
	k.set(t, thisBroker, "message.max.bytes", "500")
	k.set(t, clusterDefault, "log.segment.bytes", "2000000")
	k.set(t, clusterDefault, "max.connections.per.ip.overrides", "127.0.0.9:1")
	k.set(t, clusterDefault, "producer.id.expiration.ms", "5000")
	for range 2 {
		k.restart(t, kbrokertest.Set("message.max.bytes", "5000"), kbrokertest.Set("log.segment.bytes", "3000000"),
			kbrokertest.Set("producer.id.expiration.ms", "6000"))
		k.shows(t, ofTopic(topic), "max.message.bytes", "500", config.SourceDynamicBroker)
		k.shows(t, ofTopic(topic), "segment.bytes", "2000000", config.SourceDynamicDefaultBroker)
		k.shows(t, ofTopic(topic), "retention.ms", "70000", config.SourceDynamicTopic)
		if value, _ := k.shown(t, thisBroker, "producer.id.expiration.ms"); value != "5000" {
			t.Errorf("producer.id.expiration.ms is %q, want 5000", value)
		}
		if code := k.send(t, topic, record(time.Now(), 1000)).ErrorCode; code != kerr.MessageTooLarge.Code {
			t.Errorf("a batch above the dynamic message.max.bytes: got error %v, want MESSAGE_TOO_LARGE",
				kerr.ErrorForCode(code))
		}
		first := dial(t, k.b.Addr(), "127.0.0.9")
		if ok, _ := answered(t, first, apiVersions(100), patience); !ok {
			t.Error("the first connection got no response, want one")
		}
		if _, closed := answered(t, dial(t, k.b.Addr(), "127.0.0.9"), apiVersions(100), patience); !closed {
			t.Error("a connection beyond max.connections.per.ip.overrides stays open, want it closed")
		}
		first.Close()
	}
	k.unset(t, thisBroker, "message.max.bytes")
	k.mustSend(t, topic, record(time.Now(), 1000))
	if code := k.send(t, topic, record(time.Now(), 6000)).ErrorCode; code != kerr.MessageTooLarge.Code {
		t.Errorf("a batch above the static message.max.bytes: got error %v, want MESSAGE_TOO_LARGE", kerr.ErrorForCode(code))
	}
	k.shows(t, ofTopic(topic), "max.message.bytes", "5000", config.SourceStaticBroker)
}

func TestCFGB_23_DescribeConfigs_shows_the_ID_rack_listeners_and_directories(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("broker.rack", "r1"))
	for key, want := range map[string]string{
		"node.id": "1", "broker.id": "1", "broker.rack": "r1", "listeners": "PLAINTEXT://127.0.0.1:",
		"advertised.listeners": "", "log.dirs": k.dir,
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT",
	} {
		value, _ := k.shown(t, thisBroker, key)
		t.Logf("%s=%s", key, value)
		if !strings.Contains(value, want) {
			t.Errorf("%s is shown as %q, want %q", key, value, want)
		}
	}
}

// This test fails if a setting in the table has no test.
func TestBrokerSettings_each_dynamic_one_has_a_test(t *testing.T) {
	tried := []string{
		"min.insync.replicas", "producer.id.expiration.ms", "max.connections", "max.connections.per.ip",
		"max.connections.per.ip.overrides",
		"max.connection.creation.rate", "transaction.partition.verification.enable",
		"group.consumer.assignment.interval.ms", "group.share.assignment.interval.ms",
		"group.streams.assignment.interval.ms",
		"errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix",
	}
	for _, s := range topicSettings {
		tried = append(tried, s.broker)
	}
	tried = append(tried, // tested in cluster, where tests can move time and have several disks
		"cordoned.log.dirs", "log.cleaner.backoff.ms", "log.cleaner.dedupe.buffer.size", "log.cleaner.delete.retention.ms",
		"log.cleaner.io.buffer.load.factor",
		"log.cleaner.io.buffer.size", "log.cleaner.io.max.bytes.per.second", "log.cleaner.max.compaction.lag.ms",
		"log.cleaner.min.cleanable.ratio",
		"log.cleaner.min.compaction.lag.ms", "log.cleaner.threads", "unclean.leader.election.enable")
	tried = append(tried, // tested in tiered_*_test.go and cluster/tiering_test.go
		config.TieredByDefault, "log.local.retention.bytes", "log.local.retention.ms", "log.remote.copy.lag.bytes",
		"log.remote.copy.lag.ms", "remote.fetch.max.wait.ms", "remote.list.offsets.request.timeout.ms",
		"remote.log.manager.copy.max.bytes.per.second",
		"remote.log.manager.fetch.max.bytes.per.second", "remote.log.reader.threads")
	tried = append(tried, config.StopOnDataLoss) // tested in compat-tests/scrub, which deletes segments
	// Exempt: no test counts concurrent uploads.
	tried = append(tried, "remote.log.manager.copier.thread.pool.size")
	tried = append(tried, // the overrides that rpk cluster config sets have their own test
		"kbroker.auto.create.topics.enable", "kbroker.default.replication.factor", "kbroker.num.partitions")
	tried = append(tried, // tested in internal/auth/tlskeys and broker, which have keys
		"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols", "ssl.key.password", "ssl.keystore.certificate.chain",
		"ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.type",
		"ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type")
	for _, key := range append(config.Keys(config.Broker), config.OwnKeys(config.Broker)...) {
		if key.Effect && !key.AtStart && key.UpdateMode != config.ReadOnly && !slices.Contains(tried, key.Name) {
			t.Errorf("the table says that %s has an effect and can be changed, and no test shows it", key.Name)
		}
	}
}

func TestBrokerSettings_CFGAPI_12_static_ones_cannot_be_changed(t *testing.T) {
	k := newSettingsBroker(t)
	for key, value := range map[string]string{
		"auto.create.topics.enable": "false", "num.partitions": "2", "default.replication.factor": "2",
		"delete.topic.enable": "false", "fetch.max.bytes": "2000",
		"socket.request.max.bytes": "2000", "log.retention.check.interval.ms": "7", "log.retention.hours": "1",
		"log.roll.hours":               "1",
		"offsets.topic.num.partitions": "1", "offset.metadata.max.bytes": "1", "offsets.retention.minutes": "1",
		"group.max.size":               "1",
		"group.min.session.timeout.ms": "1", "max.incremental.fetch.session.cache.slots": "1",
		"max.request.partition.size.limit": "1", "connections.max.idle.ms": "1",
		"node.id": "2", "log.dirs": "/elsewhere", "broker.rack": "r",
	} {
		expect.ErrorIs(t, "changing "+key+" for all brokers", k.alter(t, clusterDefault, key, &value), kerr.InvalidRequest)
	}
	for key, value := range map[string]string{"listeners": "PLAINTEXT://127.0.0.1:1",
		"listener.security.protocol.map": "PLAINTEXT:SSL"} {
		before, _ := k.shown(t, thisBroker, key)
		expect.ErrorIs(t, "changing "+key+" for this broker", k.alter(t, thisBroker, key, &value), kerr.InvalidRequest)
		k.set(t, thisBroker, key, before) // this changes nothing
		if after, _ := k.shown(t, thisBroker, key); after != before {
			t.Errorf("%s is shown as %s, want it unchanged at %s", key, after, before)
		}
	}
	k.set(t, clusterDefault, "num.io.threads", "9") // has no effect in kbroker, but tools set it
	k.shows(t, thisBroker, "num.io.threads", "9", config.SourceDynamicDefaultBroker)
}
