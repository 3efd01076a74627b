package handlers

import (
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// API describes an API that this broker serves. The version check in package wire, the ApiVersions response and the
// compatibility table in the docs are all derived from the list that APIs returns.
type API struct {
	Key kmsg.Key
	// Min and Max are the lowest and highest accepted versions.
	Min, Max int16
	// AdvertisedMin is lower than Min only for Produce (rule AV-03 in kafka-rules.md).
	AdvertisedMin int16
	// Unadvertised APIs are served but not listed in the ApiVersions response. Kafka treats the client metrics APIs this
	// way if it has no metrics plugin (TELE-06).
	Unadvertised bool

	// elementBytes is the maximum memory that the handler and its response need for each element of the request's arrays,
	// in addition to the decoded body.
	elementBytes int
	// lists is set if a response can list more than its request names (listings.go).
	lists listFunc

	reusesBuffers bool // the handler keeps no reference to the request, so its buffer and struct are reused
	blocks        bool // the handler may wait for the controller before it returns
	handle        func(*Handlers, *wire.Request)
}

// defaultElementBytes is enough for most APIs, which need 200 to 500 bytes for each element. A test in kbrokertest
// measures the actual memory usage.
const defaultElementBytes = 512

func api(key kmsg.Key, minVersion, maxVersion int16, handle func(*Handlers, *wire.Request)) API {
	return API{Key: key, Min: minVersion, Max: maxVersion, AdvertisedMin: minVersion, elementBytes: defaultElementBytes,
		handle: handle}
}

// withElementBytes returns the API with a different elementBytes.
func (a API) withElementBytes(rowBytes int) API {
	a.elementBytes = rowBytes
	return a
}

// blocking defines an API whose handler may wait for the controller.
func blocking(key kmsg.Key, minVersion, maxVersion int16, handle func(*Handlers, *wire.Request)) API {
	a := api(key, minVersion, maxVersion, handle)
	a.blocks = true
	return a
}

// APIs lists all APIs that are served, with the versions of Kafka 4.4's broker listener. APIsOf returns those of older
// releases.
func APIs() []API {
	produce := api(kmsg.Produce, 3, 13, (*Handlers).produce)
	produce.AdvertisedMin, produce.reusesBuffers = 0, true
	getTelemetry := api(kmsg.GetTelemetrySubscriptions, 0, 0, (*Handlers).getTelemetrySubscriptions)
	pushTelemetry := api(kmsg.PushTelemetry, 0, 0, (*Handlers).pushTelemetry)
	getTelemetry.Unadvertised, pushTelemetry.Unadvertised = true, true
	apis := []API{
		produce,
		api(kmsg.Fetch, 4, 18, (*Handlers).fetch).withElementBytes(640),
		api(kmsg.ListOffsets, 1, 11, (*Handlers).listOffsets),
		blocking(kmsg.Metadata, 0, 13, (*Handlers).metadata).listing(listsMetadata), // may create topics
		api(kmsg.OffsetCommit, 2, 10, (*Handlers).offsetCommit),
		api(kmsg.OffsetFetch, 1, 10, (*Handlers).offsetFetch).listing(listsOffsets),
		// The handler may wait for an internal topic to be created.
		blocking(kmsg.FindCoordinator, 0, 6, (*Handlers).findCoordinator).withElementBytes(1 << 10),
		api(kmsg.JoinGroup, 0, 9, (*Handlers).joinGroup),
		api(kmsg.Heartbeat, 0, 4, (*Handlers).heartbeat),
		api(kmsg.LeaveGroup, 0, 5, (*Handlers).leaveGroup),
		api(kmsg.SyncGroup, 0, 5, (*Handlers).syncGroup),
		api(kmsg.DescribeGroups, 0, 6, (*Handlers).describeGroups),
		api(kmsg.ListGroups, 0, 5, (*Handlers).listGroups).listing(listsGroups),
		api(kmsg.SASLHandshake, 0, 1, (*Handlers).saslHandshake),
		api(kmsg.ApiVersions, 0, 5, (*Handlers).apiVersions),
		blocking(kmsg.CreateTopics, 2, 7, (*Handlers).createTopics),
		blocking(kmsg.DeleteTopics, 1, 6, (*Handlers).deleteTopics),
		api(kmsg.DeleteRecords, 0, 2, (*Handlers).deleteRecords),
		blocking(kmsg.InitProducerID, 0, 5, (*Handlers).initProducerID), // may need a new block of IDs from the controller
		api(kmsg.OffsetForLeaderEpoch, 2, 4, (*Handlers).offsetForLeaderEpoch),
		api(kmsg.AddPartitionsToTxn, 0, 5, (*Handlers).addPartitionsToTxn),
		api(kmsg.AddOffsetsToTxn, 0, 4, (*Handlers).addOffsetsToTxn),
		api(kmsg.EndTxn, 0, 5, (*Handlers).endTxn),
		api(kmsg.WriteTxnMarkers, 1, 2, (*Handlers).writeTxnMarkers),
		api(kmsg.TxnOffsetCommit, 0, 6, (*Handlers).txnOffsetCommit),
		api(kmsg.DescribeACLs, 1, 3, (*Handlers).describeACLs).listing(listsACLs),
		blocking(kmsg.CreateACLs, 1, 3, (*Handlers).createACLs),
		blocking(kmsg.DeleteACLs, 1, 3, (*Handlers).deleteACLs).listing(listsDeletedACLs),
		api(kmsg.DescribeConfigs, 1, 4, (*Handlers).describeConfigs).withElementBytes(2 << 10),
		blocking(kmsg.AlterConfigs, 0, 2, (*Handlers).alterConfigs),
		api(kmsg.AlterReplicaLogDirs, 1, 2, (*Handlers).alterReplicaLogDirs),
		api(kmsg.DescribeLogDirs, 1, 5, (*Handlers).describeLogDirs).listing(listsLogDirs),
		api(kmsg.SASLAuthenticate, 0, 2, (*Handlers).saslAuthenticate),
		blocking(kmsg.CreatePartitions, 0, 3, (*Handlers).createPartitions),
		blocking(kmsg.CreateDelegationToken, 1, 3, (*Handlers).createDelegationToken),
		blocking(kmsg.RenewDelegationToken, 1, 2, (*Handlers).renewDelegationToken),
		blocking(kmsg.ExpireDelegationToken, 1, 2, (*Handlers).expireDelegationToken),
		api(kmsg.DescribeDelegationToken, 1, 3, (*Handlers).describeDelegationToken).listing(listsStoredAsConfigs),
		api(kmsg.DeleteGroups, 0, 3, (*Handlers).deleteGroups),
		blocking(kmsg.ElectLeaders, 0, 2, (*Handlers).electLeaders).listing(listsElections),
		blocking(kmsg.IncrementalAlterConfigs, 0, 1, (*Handlers).incrementalAlterConfigs),
		blocking(kmsg.AlterPartitionAssignments, 0, 1, (*Handlers).alterPartitionReassignments),
		api(kmsg.ListPartitionReassignments, 0, 0, (*Handlers).listPartitionReassignments).listing(listsReassignments),
		api(kmsg.OffsetDelete, 0, 0, (*Handlers).offsetDelete),
		api(kmsg.DescribeClientQuotas, 0, 1, (*Handlers).describeClientQuotas).listing(listsStoredAsConfigs),
		blocking(kmsg.AlterClientQuotas, 0, 1, (*Handlers).alterClientQuotas),
		api(kmsg.DescribeUserSCRAMCredentials, 0, 0, (*Handlers).describeUserScramCredentials).withElementBytes(1 << 10).
			listing(listsUsers),
		blocking(kmsg.AlterUserSCRAMCredentials, 0, 0, (*Handlers).alterUserScramCredentials).withElementBytes(1 << 10),
		blocking(kmsg.DescribeQuorum, 0, 2, (*Handlers).describeQuorum).withElementBytes(1 << 10), // may query another broker
		blocking(kmsg.UpdateFeatures, 0, 2, (*Handlers).updateFeatures),
		api(kmsg.DescribeCluster, 0, 2, (*Handlers).describeCluster).listing(listsClients),
		api(kmsg.DescribeProducers, 0, 0, (*Handlers).describeProducers),
		blocking(kmsg.UnregisterBroker, 0, 0, (*Handlers).unregisterBroker),
		api(kmsg.DescribeTransactions, 0, 0, (*Handlers).describeTransactions).withElementBytes(1 << 10),
		api(kmsg.ListTransactions, 0, 2, (*Handlers).listTransactions).listing(listsTransactions),
		getTelemetry,
		pushTelemetry,
		api(kmsg.ListConfigResources, 0, 1, (*Handlers).listConfigResources).listing(listsConfigResources),
		api(kmsg.DescribeTopicPartitions, 0, 0, (*Handlers).describeTopicPartitions).listing(listsTopicPage),
		blocking(kmsg.AddRaftVoter, 0, 1, (*Handlers).addRaftVoter),
		blocking(kmsg.RemoveRaftVoter, 0, 0, (*Handlers).removeRaftVoter),
		blocking(kmsg.UnregisterController, 0, 0, (*Handlers).unregisterController),
	}
	return slices.Concat(apis, consumerGroupAPIs(), shareGroupAPIs(), sharePartitionAPIs(), shareStateAPIs(),
		streamsGroupAPIs())
}

// WireAPIs returns the APIs of the latest Kafka release, converted to wire.API. Inter-broker requests always use these
// versions.
func WireAPIs() []wire.API { return WireAPIsOf(config.LatestKafka) }

// WireAPIsOf returns the APIs of a Kafka release, converted to wire.API.
func WireAPIsOf(release config.KafkaVersion) []wire.API {
	var out []wire.API
	for _, a := range APIsOf(release) {
		out = append(out, wire.API{
			Key: int16(a.Key), Name: a.Key.Name(), MinVersion: a.Min, MaxVersion: a.Max,
			ReusesFrame: a.reusesBuffers, UnsafeStrings: a.reusesBuffers, ReusesBody: a.reusesBuffers,
			MayBlock: a.blocks, MayList: a.lists != nil, BytesPerElement: a.elementBytes,
		})
	}
	return out
}

func nodeName(id int32) string { return strconv.Itoa(int(id)) }
