package cluster

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
)

// releasedRackOperations returns the operations that carry the rack and the settings of a dedicated controller.
func releasedRackOperations() []releasedCall {
	return []releasedCall{
		{"RegisterController-rack", callOperation,
			metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 11, Rack: "eu-west-1a"}}, nil},
		{"RegisterController-keeps-topics", callOperation,
			metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 11, ForbidsTopicDeletion: true}}, nil},
	}
}

// releasedFailureRequests returns the requests that detect and report failures.
func releasedFailureRequests() []releasedCall {
	return []releasedCall{
		{"heartbeat-stalled", callHeartbeat, quorum.Heartbeat{BrokerID: 2, BrokerEpoch: 31, Stalled: true},
			quorum.HeartbeatResponse{Overdue: []quorum.OverdueBroker{{BrokerID: 3, Millis: 1500, BrokerEpoch: 33}}}},
		{"quorum-stalled", callQuorum, struct{}{}, quorum.Quorum{StalledDisks: []int32{2}}},
		{"follower-probe", callFollowerProbe, followerProbe{LeaderID: 2}, true},
		{"txn-waits", callScrub, map[string]bool{"txnWaits": true},
			[]replica.TxnWait{{Topic: "t", Partition: 1, FirstOffset: 7, AwaitsUpgrade: true, RemainingMillis: 500}}},
	}
}
