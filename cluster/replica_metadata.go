package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// replicaMetadata implements replica.Metadata.
type replicaMetadata struct{ n *Node }

func (m replicaMetadata) Broker(id int32) *metadata.BrokerInfo { return m.n.latest.Load().Broker(id) }

func (m replicaMetadata) Superseded(topic metadata.TopicID, partition, leaderEpoch int32) bool {
	t := m.n.latest.Load().TopicByID(topic)
	return t == nil || int(partition) >= len(t.Partitions) || t.Partitions[partition].LeaderEpoch != leaderEpoch
}

func (m replicaMetadata) MirrorState(topic string) (metadata.MirrorState, string) {
	return m.n.applying.Load().MirrorState(topic)
}

func (m replicaMetadata) UncleanEpoch(topic metadata.TopicID, partition int32) int32 {
	return m.n.applying.Load().UncleanEpoch(topic, partition)
}

func (m replicaMetadata) UncomparedEpochs(topic metadata.TopicID, partition int32) metadata.UncomparedEpochs {
	return m.n.applying.Load().UncomparedEpochs(topic, partition)
}
