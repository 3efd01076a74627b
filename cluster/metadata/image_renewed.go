package metadata

import (
	"fmt"
	"slices"
)

// Renewal describes how to turn an old image into the initial image of a new metadata log, as when a test snapshot is
// loaded. Running clients may have cached metadata that is newer than the old image, so leader epochs and producer IDs
// must not go backwards.
type Renewal struct {
	// ClusterID is the new cluster ID. If it is empty, the image's ID is kept.
	ClusterID string
	// NextProducerID is the lowest producer ID that wasn't allocated yet.
	NextProducerID int64
	// Brokers are the new brokers, in ascending order of ID. The nth one replaces the nth broker of the image. Each is
	// registered as given, but unfenced and with a new epoch.
	Brokers []BrokerInfo
	// LeaderEpoch returns, for a topic, the lowest leader epoch that no client has seen yet.
	LeaderEpoch func(topic string) int32
}

// Renewed applies a Renewal to this image, and returns the initial image of the new metadata log. The result is
// deterministic.
func (i *Image) Renewed(r Renewal) (*Image, error) {
	old := i.Brokers()
	if len(old) != len(r.Brokers) {
		return nil, fmt.Errorf("the snapshot was taken from %s, but this is %s",
			describeClusterSize(len(old)), describeClusterSize(len(r.Brokers)))
	}
	successor := map[int32]int32{}
	for n, b := range old {
		successor[b.ID] = r.Brokers[n].ID
	}
	index := max(i.Index, 1)
	var records []Record
	topic := ""
	for _, record := range i.Records() {
		switch old := record.(type) {
		case ClusterRecord:
			if r.ClusterID != "" {
				record = ClusterRecord{r.ClusterID}
			}
		case BrokerRecord:
			continue
		case ProducerIDsRecord:
			continue
		case ConfigRecord:
			if old.IsNodeMark() {
				continue
			}
		case TopicRecord:
			topic = old.Name
		case PartitionRecord:
			old.PartitionInfo = old.withSuccessors(successor, r.Brokers[0].ID)
			old.LeaderEpoch = max(old.LeaderEpoch, r.LeaderEpoch(topic))
			record = old
		}
		records = append(records, record)
	}
	for _, b := range r.Brokers {
		b.Epoch, b.Fenced, b.Draining, b.Full = int64(index), false, false, false
		records = append(records, BrokerRecord{b})
	}
	if next := max(i.NextProducerID, r.NextProducerID); next > 0 {
		records = append(records, ProducerIDsRecord{next})
	}
	renewed, _, err := (&Image{}).Apply(index, records)
	return renewed, err
}

func describeClusterSize(brokers int) string {
	if brokers == 1 {
		return "a standalone broker"
	}
	return fmt.Sprintf("a cluster of %d brokers", brokers)
}

// withSuccessors returns the partition with each broker ID replaced by the ID of the new broker that takes its place
// (see Renewal.Brokers). Brokers without a successor are dropped. If no replica is left, the partition is assigned to
// broker fallbackID.
func (p PartitionInfo) withSuccessors(successor map[int32]int32, fallbackID int32) PartitionInfo {
	to := func(ids []int32) (others []int32) {
		for _, id := range ids {
			if other, ok := successor[id]; ok {
				others = append(others, other)
			}
		}
		return others
	}
	if p.Replicas = to(p.Replicas); len(p.Replicas) == 0 {
		p.Replicas = []int32{fallbackID}
	}
	if p.ISR = to(p.ISR); len(p.ISR) == 0 {
		p.ISR = p.Replicas[:1]
	}
	leader, ok := successor[p.Leader]
	p.Leader = leader
	if !ok || !slices.Contains(p.ISR, leader) {
		p.Leader = p.ISR[0]
	}
	p.Adding, p.Removing = to(p.Adding), to(p.Removing)
	p.ELR, p.LastKnownELR, p.Offline = nil, nil, nil
	return p
}
