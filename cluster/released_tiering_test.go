package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// releasedTieringOperations are the forms that format version 8 adds for tiered storage.
func releasedTieringOperations() []releasedCall {
	change := metadata.RemoteLogChange{TopicID: someID(1), Partition: 2, LeaderEpoch: 7}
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
	}
}
