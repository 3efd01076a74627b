package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// releasedReportCalls are the forms for the comparison of logs.
func releasedReportCalls() []releasedCall {
	report := metadata.LogReport{TopicID: someID(1), Partition: 2, LeaderEpoch: 7, HighWatermark: 180,
		LogPosition: metadata.LogPosition{Start: 100, End: 200, LastEpoch: 6},
		Verified:    true, Damaged: true, Unreadable: true, Conflict: true, Scrubbed: true,
		StartUnverified: true, LastEpochLength: 30}
	return []releasedCall{
		{"RegisterBroker-reports", callOperation, metadata.RegisterBroker{Reports: true},
			metadata.BrokerRegistration{Epoch: 31}},
		{"ExplainOffline", callOperation, metadata.ExplainOffline{},
			[]metadata.OfflineCause{{Topic: "orders", Partition: 2, Count: 3, Cause: "why", Remedy: "how"}}},
		{"ExplainOffline-topic", callOperation, metadata.ExplainOffline{Topic: "orders"}, []metadata.OfflineCause(nil)},
		{"ReportLogs", callOperation,
			metadata.ReportLogs{BrokerID: 2, BrokerEpoch: 31, Logs: []metadata.LogReport{report}}, nil},
		{"ReportLogs-abandoned", callOperation, metadata.ReportLogs{BrokerID: 2, BrokerEpoch: 31, Logs: []metadata.LogReport{
			{TopicID: someID(1), LeaderEpoch: 7, Abandoned: metadata.AbandonedEpochs{After: 3, Before: 7, End: 200}}}}, nil},
		{"ReportLogs-epoch-age", callOperation, metadata.ReportLogs{BrokerID: 2, BrokerEpoch: 31, Logs: []metadata.LogReport{
			{TopicID: someID(1), LeaderEpoch: 7, EpochAge: 80}}}, nil},
		{"ReportLogs-postponed", callOperation, metadata.ReportLogs{BrokerID: 2, BrokerEpoch: 31, Logs: []metadata.LogReport{
			{TopicID: someID(1), LeaderEpoch: 7, Unreadable: true, Postponed: true}}}, nil},
		{"ReportLogs-resigns", callOperation, metadata.ReportLogs{BrokerID: 2, BrokerEpoch: 31, Logs: []metadata.LogReport{
			{TopicID: someID(1), LeaderEpoch: 7, Resigns: true, PartitionEpoch: 9}}},
			metadata.ReportedLogs{Resignations: true}},
	}
}
