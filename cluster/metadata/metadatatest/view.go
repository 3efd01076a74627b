package metadatatest

import "github.com/kbroker/kbroker/cluster/metadata"

// View implements replica.Metadata with values that a test sets. They apply to every partition. The zero value
// describes a cluster whose brokers are all active, and in which nothing unusual has happened.
type View struct {
	// Brokers has the registered brokers. If it is nil, every broker is registered.
	Brokers map[int32]*metadata.BrokerInfo
	Mirror  metadata.MirrorState
	Link    string
	// Unclean is the leader epoch of the latest unclean election, or nil if there was none.
	Unclean    *int32
	Uncompared metadata.UncomparedEpochs
	// EndedEpoch is a leader epoch that is superseded, or nil.
	EndedEpoch *int32
}

func (v *View) Broker(id int32) *metadata.BrokerInfo {
	if v.Brokers == nil {
		return &metadata.BrokerInfo{ID: id}
	}
	return v.Brokers[id]
}

func (v *View) Superseded(_ metadata.TopicID, _, leaderEpoch int32) bool {
	return v.EndedEpoch != nil && *v.EndedEpoch == leaderEpoch
}

func (v *View) MirrorState(string) (state metadata.MirrorState, link string) { return v.Mirror, v.Link }

func (v *View) UncleanEpoch(metadata.TopicID, int32) int32 {
	if v.Unclean == nil {
		return -1
	}
	return *v.Unclean
}

func (v *View) UncomparedEpochs(metadata.TopicID, int32) metadata.UncomparedEpochs {
	return v.Uncompared
}

// ImageView implements replica.Metadata with the image that the function returns. The test must apply each image to its
// partitions immediately.
type ImageView func() *metadata.Image

func (v ImageView) Broker(id int32) *metadata.BrokerInfo { return v().Broker(id) }

func (v ImageView) Superseded(metadata.TopicID, int32, int32) bool { return false }

func (v ImageView) MirrorState(topic string) (state metadata.MirrorState, link string) {
	return v().MirrorState(topic)
}

func (v ImageView) UncleanEpoch(topic metadata.TopicID, partition int32) int32 {
	return v().UncleanEpoch(topic, partition)
}

func (v ImageView) UncomparedEpochs(topic metadata.TopicID, partition int32) metadata.UncomparedEpochs {
	return v().UncomparedEpochs(topic, partition)
}
