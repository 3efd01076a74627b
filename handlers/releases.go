package handlers

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxVersionChange is a Kafka release that changed the highest version of an API.
type maxVersionChange struct {
	since config.KafkaVersion // the release, such as 306 for Kafka 3.6
	max   int16
}

// hasZooKeeper reports whether a release is emulated in ZooKeeper mode.
func hasZooKeeper(release config.KafkaVersion) bool { return release < config.Kafka33 }

// absent is used as the highest version of an API that a release doesn't support.
const absent = -1

// maxVersionChanges lists how the highest version of each API has changed since Kafka 2.8, oldest change first. If an
// API is listed, releases before its first entry don't support it. An API that isn't listed has the same highest
// version in all releases. The versions are those that a broker listener advertises with the default configuration, in
// ZooKeeper mode up to 3.2 and in KRaft mode from 3.3 on. compat-tests/kafkaversion compares them with recorded
// responses of those releases.
var maxVersionChanges = map[kmsg.Key][]maxVersionChange{
	kmsg.Produce:                               {{208, 9}, {307, 10}, {308, 11}, {400, 12}, {401, 13}},
	kmsg.Fetch:                                 {{208, 12}, {301, 13}, {305, 15}, {307, 16}, {309, 17}, {401, 18}},
	kmsg.ListOffsets:                           {{208, 6}, {300, 7}, {305, 8}, {309, 9}, {400, 10}, {402, 11}},
	kmsg.Metadata:                              {{208, 11}, {301, 12}, {400, 13}},
	kmsg.OffsetCommit:                          {{208, 8}, {307, 9}, {402, 10}},
	kmsg.OffsetFetch:                           {{208, 7}, {300, 8}, {307, 9}, {402, 10}},
	kmsg.FindCoordinator:                       {{208, 3}, {300, 4}, {308, 5}, {309, 6}},
	kmsg.JoinGroup:                             {{208, 7}, {302, 9}},
	kmsg.LeaveGroup:                            {{208, 4}, {302, 5}},
	kmsg.DescribeGroups:                        {{208, 5}, {400, 6}},
	kmsg.ListGroups:                            {{208, 4}, {308, 5}},
	kmsg.ApiVersions:                           {{208, 3}, {309, 4}, {404, 5}},
	kmsg.InitProducerID:                        {{208, 4}, {308, 5}},
	kmsg.AddPartitionsToTxn:                    {{208, 3}, {306, 4}, {308, 5}},
	kmsg.AddOffsetsToTxn:                       {{208, 3}, {308, 4}},
	kmsg.EndTxn:                                {{208, 3}, {308, 4}, {400, 5}},
	kmsg.WriteTxnMarkers:                       {{208, 1}, {402, 2}},
	kmsg.TxnOffsetCommit:                       {{208, 3}, {308, 4}, {400, 5}, {404, 6}},
	kmsg.DescribeACLs:                          {{208, 2}, {303, 3}},
	kmsg.CreateACLs:                            {{208, 2}, {303, 3}},
	kmsg.DeleteACLs:                            {{208, 2}, {303, 3}},
	kmsg.DescribeLogDirs:                       {{208, 2}, {302, 3}, {303, 4}, {403, 5}},
	kmsg.CreateDelegationToken:                 {{208, 2}, {303, absent}, {306, 3}},
	kmsg.RenewDelegationToken:                  {{208, 2}, {303, absent}, {306, 2}},
	kmsg.ExpireDelegationToken:                 {{208, 2}, {303, absent}, {306, 2}},
	kmsg.DescribeDelegationToken:               {{208, 2}, {303, absent}, {306, 3}},
	kmsg.DeleteGroups:                          {{208, 2}, {404, 3}},
	kmsg.AlterPartitionAssignments:             {{208, 0}, {401, 1}},
	kmsg.DescribeUserSCRAMCredentials:          {{208, 0}, {303, absent}, {305, 0}},
	kmsg.AlterUserSCRAMCredentials:             {{208, 0}, {303, absent}, {305, 0}},
	kmsg.DescribeQuorum:                        {{303, 1}, {309, 2}},
	kmsg.UpdateFeatures:                        {{208, 0}, {303, 1}, {400, 2}},
	kmsg.DescribeCluster:                       {{208, 0}, {307, 1}, {400, 2}},
	kmsg.UnregisterBroker:                      {{303, 0}},
	kmsg.DescribeTransactions:                  {{300, 0}},
	kmsg.ListTransactions:                      {{300, 0}, {308, 1}, {401, 2}},
	kmsg.ConsumerGroupHeartbeat:                {{307, 0}, {400, 1}},
	kmsg.ConsumerGroupDescribe:                 {{308, 0}, {400, 1}},
	kmsg.ListConfigResources:                   {{307, 0}, {401, 1}},
	kmsg.DescribeTopicPartitions:               {{308, 0}},
	kmsg.ShareGroupHeartbeat:                   {{401, 1}},
	kmsg.ShareGroupDescribe:                    {{401, 1}},
	kmsg.ShareFetch:                            {{401, 1}, {402, 2}},
	kmsg.ShareAcknowledge:                      {{401, 1}, {402, 2}},
	kmsg.AddRaftVoter:                          {{309, 0}, {402, 1}},
	kmsg.RemoveRaftVoter:                       {{309, 0}},
	kmsg.InitializeShareGroupState:             {{401, 0}},
	kmsg.ReadShareGroupState:                   {{401, 0}},
	kmsg.WriteShareGroupState:                  {{401, 0}, {402, 1}},
	kmsg.DeleteShareGroupState:                 {{401, 0}},
	kmsg.ReadShareGroupStateSummary:            {{401, 0}, {402, 1}},
	kmsg.StreamsGroupHeartbeat:                 {{402, 0}, {404, 1}},
	kmsg.StreamsGroupDescribe:                  {{402, 0}, {404, 1}},
	kmsg.DescribeShareGroupOffsets:             {{401, 0}, {402, 1}},
	kmsg.AlterShareGroupOffsets:                {{401, 0}},
	kmsg.DeleteShareGroupOffsets:               {{401, 0}},
	kmsg.StreamsGroupTopologyDescriptionUpdate: {{404, 0}},
	kmsg.UnregisterController:                  {{404, 0}},
	kmsg.GetTelemetrySubscriptions:             {{307, 0}},
	kmsg.PushTelemetry:                         {{307, 0}},
}

// forRelease returns the API with the version range of a Kafka release. ok is false if the release doesn't support the
// API.
func (a API) forRelease(release config.KafkaVersion) (_ API, ok bool) {
	if changes, changed := maxVersionChanges[a.Key]; changed {
		a.Max = absent
		for _, c := range changes {
			if c.since <= release {
				a.Max = c.max
			}
		}
	}
	if release < config.Kafka40 { // 4.0 removed the oldest versions (KIP-896)
		a.Min, a.AdvertisedMin = 0, 0
	}
	return a, a.Max != absent
}

// APIsOf lists the APIs and versions that are served when --kafka-version is the given release. It omits the APIs that
// only ZooKeeper-mode brokers sent to each other.
func APIsOf(release config.KafkaVersion) []API {
	var apis []API
	for _, latest := range APIs() {
		if a, ok := latest.forRelease(release); ok {
			apis = append(apis, a)
		}
	}
	return apis
}

// VersionHint returns the wire.Config.VersionHint function for a Kafka release. For an unsupported request version, the
// function returns a hint naming the closest release that supports the version.
func VersionHint(release config.KafkaVersion) func(key, version int16) string {
	apis := APIs()
	return func(key, version int16) string {
		i := slices.IndexFunc(apis, func(a API) bool { return int16(a.Key) == key })
		if i < 0 {
			return ""
		}
		accepting := slices.DeleteFunc(config.KafkaVersions(), func(r config.KafkaVersion) bool {
			a, ok := apis[i].forRelease(r)
			return !ok || version < a.Min || version > a.Max
		})
		if len(accepting) == 0 {
			return ""
		}
		if last := accepting[len(accepting)-1]; last < release {
			return fmt.Sprintf("Kafka %s was the last release to accept it: upgrade the client, or start the broker with "+
				"--kafka-version %[1]s", last)
		}
		next := accepting[slices.IndexFunc(accepting, func(r config.KafkaVersion) bool { return r >= release })]
		return fmt.Sprintf("It needs Kafka %s, but the broker runs with --kafka-version %s", next, release)
	}
}
