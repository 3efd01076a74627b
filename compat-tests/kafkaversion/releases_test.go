package kafkaversion

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// timeout is when a test gives up. It doesn't depend on the machine's speed.
const timeout = time.Minute

func start(t *testing.T, release string, opts ...kbrokertest.Option) *kbrokertest.Broker {
	t.Helper()
	return kbrokertest.Start(t, append(opts, kbrokertest.Flag("kafka-version", release))...)
}

// send sends a request in a version, on a new connection.
func send[R kmsg.Response](t *testing.T, b *kbrokertest.Broker, version int16, req kmsg.Request) R {
	t.Helper()
	req.SetVersion(version)
	conn := testkit.Dial(t, b.Addr())
	defer conn.Close()
	resp, err := testkit.Exchange(conn, req)
	if err != nil {
		t.Fatalf("sending %s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	return resp.(R)
}

func recorded(t *testing.T, release config.KafkaVersion) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("testdata", release.String()+".*.txt"))
	if err != nil || len(files) != 1 {
		t.Fatalf("recordings of %s: %v, %v", release, files, err)
	}
	return strings.Split(strings.TrimSpace(testkit.ReadFile(t, files[0])), "\n")
}

// zooKeeperAPIs are those that brokers with ZooKeeper sent to each other. kbroker doesn't advertise them.
var zooKeeperAPIs = []string{"LeaderAndISR", "StopReplica", "UpdateMetadata", "ControlledShutdown", "AlterPartition",
	"AllocateProducerIDs"}

// comparedBrokerSettings are the broker settings that clients notice and whose defaults differ between releases.
var comparedBrokerSettings = []string{"group.coordinator.rebalance.protocols", "group.consumer.migration.policy",
	"log.message.timestamp.after.max.ms", "inter.broker.protocol.version", "log.message.format.version",
	"min.insync.replicas"}

func TestEach_release_reports_what_Apache_Kafka_does(t *testing.T) {
	for _, release := range config.KafkaVersions() {
		t.Run(release.String(), func(t *testing.T) {
			t.Parallel()
			b := start(t, release.String())
			got, err := Describe(testkit.Within(t, timeout), testkit.ClientOf(t, b.Addr()))
			testkit.Check(t, err)
			want := recorded(t, release)
			for _, fact := range want {
				words := strings.Fields(fact)
				omitted := words[0] == "api" && slices.Contains(zooKeeperAPIs, words[4]) ||
					words[0] == "broker" && !slices.Contains(comparedBrokerSettings, words[1])
				if !omitted && !slices.Contains(got, fact) {
					t.Errorf("only Kafka reports: %s", fact)
				}
			}
			for _, fact := range got {
				if !strings.HasPrefix(fact, "broker ") && !slices.Contains(want, fact) {
					t.Errorf("only kbroker reports: %s", fact)
				}
			}
		})
	}
}

func TestEach_advertised_version_gets_a_response(t *testing.T) {
	for _, release := range []string{"2.8", "3.9", "4.1"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			b := start(t, release)
			for _, api := range send[*kmsg.ApiVersionsResponse](t, b, 0, kmsg.NewPtrApiVersionsRequest()).ApiKeys {
				for version := api.MinVersion; version <= api.MaxVersion; version++ {
					req := kmsg.RequestForKey(api.ApiKey)
					switch req := req.(type) {
					case *kmsg.ProduceRequest:
						if version < 3 && release == "4.1" {
							continue // Kafka 4 advertises and rejects them, too
						}
						req.Acks = 1
					case *kmsg.DescribeACLsRequest:
						req.ResourceType, req.Operation, req.PermissionType = 1, 1, 1
					}
					send[kmsg.Response](t, b, version, req)
				}
			}
		})
	}
}

func TestA_rejected_version_is_logged_with_the_flag_that_accepts_it(t *testing.T) {
	for _, tc := range []struct {
		release string
		key     kmsg.Key
		version int16
		want    string
	}{
		{"4.4", kmsg.DescribeConfigs, 0, "upgrade the client, or start the broker with --kafka-version 3.9"},
		{"4.0", kmsg.Produce, 2, "--kafka-version 3.9"},
		{"3.6", kmsg.Fetch, 16, "It needs Kafka 3.7, but the broker runs with --kafka-version 3.6"},
		{"3.6", kmsg.ConsumerGroupHeartbeat, 1, "It needs Kafka 4.0"},
		{"3.4", kmsg.CreateDelegationToken, 0, "Kafka 3.6"},
	} {
		var log testkit.Output
		b := start(t, tc.release, kbrokertest.Logger(slog.New(slog.NewTextHandler(&log, nil))))
		req := tc.key.Request()
		req.SetVersion(tc.version)
		if _, err := testkit.Exchange(testkit.Dial(t, b.Addr()), req); err == nil {
			t.Errorf("%s accepts %s v%d", tc.release, tc.key.Name(), tc.version)
		}
		if !strings.Contains(log.String(), tc.want) {
			t.Errorf("%s, %s v%d: the log is missing %q:\n%s", tc.release, tc.key.Name(), tc.version, tc.want, log.String())
		}
	}
}

func TestThe_consumer_protocol_is_off_by_default_in_3_9(t *testing.T) {
	heartbeat := func(b *kbrokertest.Broker) int16 {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.RebalanceTimeoutMillis = "g", 60_000
		req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		return send[*kmsg.ConsumerGroupHeartbeatResponse](t, b, 0, req).ErrorCode
	}
	if code := heartbeat(start(t, "3.9")); code != kerr.UnsupportedVersion.Code {
		t.Errorf("by default: error %d", code)
	}
	enabled := start(t, "3.9", kbrokertest.Set("group.coordinator.rebalance.protocols", "classic,consumer"))
	if code := heartbeat(enabled); code == kerr.UnsupportedVersion.Code {
		t.Error("the setting doesn't enable it")
	}
}

func TestShare_groups_need_an_upgrade_of_their_feature_in_4_1(t *testing.T) {
	b := start(t, "4.1")
	enabled := func() bool {
		req := kmsg.NewPtrShareGroupDescribeRequest()
		req.GroupIDs = []string{"g"}
		return send[*kmsg.ShareGroupDescribeResponse](t, b, 1, req).Groups[0].ErrorCode != kerr.UnsupportedVersion.Code
	}
	upgrade := func(feature string, level int16) int16 {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level,
			UpgradeType: 1}}
		return send[*kmsg.UpdateFeaturesResponse](t, b, 2, req).ErrorCode
	}
	if enabled() {
		t.Error("enabled by default")
	}
	for feature, level := range map[string]int16{"share.version": 2, "streams.version": 1, "metadata.version": 33} {
		if code := upgrade(feature, level); code != kerr.InvalidUpdateVersion.Code {
			t.Errorf("%s=%d: error %d", feature, level, code)
		}
	}
	if code := upgrade("share.version", 1); code != 0 || !enabled() {
		t.Errorf("after the upgrade: error %d, enabled %v", code, enabled())
	}
}
