package metadata

// releasedRecords returns a metadata record of each kind. Kinds with optional fields appear with and without them.
func releasedRecords() []Record {
	return []Record{
		ClusterRecord{"Iw2J32raRq2ikuLUUQ_oag"},
		BrokerRecord{BrokerInfo{ID: 1, Epoch: 2, Endpoints: []Endpoint{{"PLAINTEXT", "broker-1", 9092}}}},
		BrokerRecord{BrokerInfo{
			ID: 2, Epoch: 31, Rack: new("a"), Fenced: true, Endpoints: []Endpoint{{"PLAINTEXT", "broker-2", 9092},
				{"OUT", "b.example", 19092}}, Internal: "broker-2:7946",
			Directory: someID(3), Incarnation: someID(4), Draining: true, Full: true,
			LogDirs: []DirectoryID{someID(3), someID(5)},
		}},
		BrokerRecord{BrokerInfo{ID: 3, Epoch: 33}},
		RemoveBrokerRecord{3},
		FeatureRecord{"transaction.version", 2},
		ProducerIDsRecord{8000},
		TopicRecord{"orders", someID(1)},
		PartitionRecord{someID(1), 0, PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 7,
			PartitionEpoch: 9}},
		PartitionRecord{someID(1), 1, PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{1}, Leader: -1,
			Offline: []int32{2}, LeaderEpoch: 1, PartitionEpoch: 3}},
		PartitionRecord{someID(1), 2, PartitionInfo{
			Replicas: []int32{1, 2, 3, 4}, ISR: []int32{1, 2}, Leader: 1, Offline: []int32{3}, LeaderEpoch: 7,
			PartitionEpoch: 19, Adding: []int32{4}, Removing: []int32{3},
			ELR: []int32{3}, LastKnownELR: []int32{4}, Recovering: true,
		}},
		ConfigRecord{ConfigResource{ResourceTopic, "orders"}, "cleanup.policy", new("compact")},
		ConfigRecord{ConfigResource{ResourceTopic, "orders"}, "retention.ms", nil},
		TopicRecord{"payments", someID(2)},
		RemoveTopicRecord{someID(2)},
	}
}

// someID returns a different ID for each n.
func someID(n byte) (id [16]byte) {
	for i := range id {
		id[i] = n + byte(i)
	}
	return id
}
