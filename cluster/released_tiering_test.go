package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// releasedTieringOperations are the forms that format version 8 adds for tiered storage.
func releasedTieringOperations() []releasedCall {
	change := metadata.RemoteLogChange{TopicID: someID(1), Partition: 2, LeaderEpoch: 7}
	segment := metadata.RemoteSegment{Base: 100, End: 200, Bytes: 4096, ObjectBytes: 4200, MaxTimestamp: 1800000000000,
		CopiedMillis: 1800000030000, LastEpoch: 6, LeaderEpoch: 7, Version: 3, Nonce: 1<<63 + 1, Origin: "k3xq"}
	call := func(form string, op metadata.Operation) releasedCall {
		return releasedCall{form: form, kind: callOperation, request: op}
	}
	return []releasedCall{
		{"RegisterBroker-tiering", callOperation,
			metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 2}, Tiering: true}, metadata.BrokerRegistration{Epoch: 31}},
		call("AnnounceTiering", metadata.AnnounceTiering{NodeID: 2, Incarnation: someID(3)}),
		call("SetRemoteStoreID", metadata.SetRemoteStoreID{Old: "k3xq", New: "m7ab"}),
		call("ClaimRemoteStore", metadata.ClaimRemoteStore{Token: "p2cd", Keep: []string{"r5ef"}}),
		call("AppendRemoteSegments", metadata.AppendRemoteSegments{RemoteLogChange: change, StoreID: "m7ab",
			Segments: []metadata.RemoteSegment{{Base: 100, End: 200, Bytes: 4096, ObjectBytes: 4200,
				MaxTimestamp: 1800000000000, CopiedMillis: 1800000030000, LastEpoch: 6, LeaderEpoch: 7, Version: 3,
				Nonce: 1<<63 + 1}}}),
		call("AdvanceRemoteLogStart", metadata.AdvanceRemoteLogStart{RemoteLogChange: change, Start: 150}),

		// Format version 9 adds the rest.
		call("AppendRemoteSegments-location", metadata.AppendRemoteSegments{RemoteLogChange: change, StoreID: "m7ab",
			Location: "t9gh", Segments: []metadata.RemoteSegment{segment}}),
		call("SetTieringState", metadata.SetTieringState{Key: metadata.TieringLocation, Old: "t9gh", New: "v2jk"}),
		call("ChangeTombstones", metadata.ChangeTombstones{Add: []string{"01ab"}, Remove: []string{"02cd/3"}}),
		call("HoldReplicas", metadata.HoldReplicas{RemoteLogChange: change, Hold: true}),
		call("HandOverTieredPartition", metadata.HandOverTieredPartition{RemoteLogChange: change, Leader: 3}),
		call("CompleteTieredReassignment",
			metadata.CompleteTieredReassignment{RemoteLogChange: change, PartitionEpoch: 9}),
		call("AttachRemoteLogs", metadata.AttachRemoteLogs{StoreID: "m7ab", TopicID: someID(1), Name: "orders",
			Configs: map[string]string{"retention.ms": "-1"}, Partitions: 3, ReplicationFactor: 2,
			Logs: []metadata.AttachedLog{{Partition: 2, OldLeaderEpoch: 7, OldVersion: 3, LeaderEpoch: 9, Version: 4,
				Start: 150, Segments: []metadata.RemoteSegment{segment}}}}),
	}
}
