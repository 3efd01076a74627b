package metadata

// The brokers that an automatic rebalance has taken into account are stored as configs of a private resource type,
// which older brokers keep and ignore. The key is the broker ID.

var rebalancedBrokers = resourceRebalanced.single()

// Rebalanced reports whether an automatic rebalance has completed since the broker joined the cluster.
func (i *Image) Rebalanced(id int32) bool {
	_, ok := i.Configs(rebalancedBrokers)[numberKey(id)]
	return ok
}

// MarkRebalanced records that an automatic rebalance over these brokers has completed. It has no result.
type MarkRebalanced struct {
	Brokers []int32 `json:"Brokers"`
}

// Decide returns a record for each registered broker that is not marked yet.
func (op MarkRebalanced) Decide(img *Image, _ Env) (d Decision, err error) {
	for _, id := range op.Brokers {
		if img.Broker(id) != nil && !img.Rebalanced(id) {
			d.Records = append(d.Records, ConfigRecord{rebalancedBrokers, numberKey(id), new("true")})
		}
	}
	return d, nil
}

// clearNodeMarks returns the records that remove a node's VoterPin, Rebalanced flag and DataDirs when the node is
// unregistered, so that they do not apply to the next node with the same ID.
func clearNodeMarks(img *Image, id int32) []Record {
	records := pinRecords(img, id, VoterAutomatic)
	if img.Rebalanced(id) {
		records = append(records, ConfigRecord{Resource: rebalancedBrokers, Key: numberKey(id)})
	}
	if key := numberKey(id); img.Configs(brokerDataDirs)[key] != "" {
		records = append(records, ConfigRecord{Resource: brokerDataDirs, Key: key})
	}
	return records
}

// IsNodeMark reports whether the record stores a VoterPin or DataDirs, or marks a broker as rebalanced or
// decommissioned. These describe the nodes of one cluster and must not be carried into a restored one.
func (r ConfigRecord) IsNodeMark() bool {
	return r.Resource.is(resourceVoterPins) || r.Resource == rebalancedBrokers ||
		r.Resource == decommissionedBrokers || r.Resource == brokerDataDirs
}
