package hosting

import "github.com/kbroker/kbroker/cluster/metadata"

// metadataView implements replica.Metadata.
type metadataView struct {
	latest, applying func() *metadata.Image
}

func (v metadataView) Broker(id int32) *metadata.BrokerInfo { return v.latest().Broker(id) }

func (v metadataView) Superseded(topic metadata.TopicID, partition, leaderEpoch int32) bool {
	t := v.latest().TopicByID(topic)
	return t == nil || int(partition) >= len(t.Partitions) || t.Partitions[partition].LeaderEpoch != leaderEpoch
}

func (v metadataView) MirrorState(topic string) (state metadata.MirrorState, link string) {
	return v.applying().MirrorState(topic)
}

func (v metadataView) UncleanEpoch(topic metadata.TopicID, partition int32) int32 {
	return v.applying().UncleanEpoch(topic, partition)
}

func (v metadataView) UncomparedEpochs(topic metadata.TopicID, partition int32) metadata.UncomparedEpochs {
	return v.applying().UncomparedEpochs(topic, partition)
}
