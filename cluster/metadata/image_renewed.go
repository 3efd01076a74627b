package metadata

import (
	"fmt"
	"slices"
)

// Renewal says how an old image becomes the beginning of new metadata, while clients may know newer ones.
type Renewal struct {
	// ClusterID is the cluster's id; empty: the image's.
	ClusterID string
	// NextProducerID is the smallest producer id that wasn't given out yet.
	NextProducerID int64
	// Brokers are the brokers, by ascending ids. Each takes the place of the image's one at the same position, and is
	// registered as it is here, but unfenced and with a new epoch.
	Brokers []BrokerInfo
	// LeaderEpoch returns the smallest leader epoch for a topic that clients don't know yet.
	LeaderEpoch func(topic string) int32
}

// Renewed returns an image that begins new metadata. It is always the same for the same image and renewal.
func (i *Image) Renewed(r Renewal) (*Image, error) {
	old := i.Brokers()
	if len(old) != len(r.Brokers) {
		return nil, fmt.Errorf("it was taken from %s, but this is %s", clusterOf(len(old)), clusterOf(len(r.Brokers)))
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
			old.PartitionInfo = old.handedOn(successor, r.Brokers[0].ID)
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

func clusterOf(brokers int) string {
	if brokers == 1 {
		return "a standalone broker"
	}
	return fmt.Sprintf("a cluster of %d brokers", brokers)
}

// handedOn returns the partition with other brokers in the places of those that had it. Brokers that the cluster had
// lost are left out; if nobody is left, the partition is the first one's.
func (p PartitionInfo) handedOn(successor map[int32]int32, first int32) PartitionInfo {
	to := func(ids []int32) (others []int32) {
		for _, id := range ids {
			if other, ok := successor[id]; ok {
				others = append(others, other)
			}
		}
		return others
	}
	if p.Replicas = to(p.Replicas); len(p.Replicas) == 0 {
		p.Replicas = []int32{first}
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
