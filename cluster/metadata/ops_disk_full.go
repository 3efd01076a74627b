package metadata

import "slices"

// SetBrokerFull records whether a broker's disk is full. If it is, leadership moves to other in-sync replicas with free
// space. The broker remains the leader of partitions that have no such replica. Once the broker has space again,
// BalanceLeaders moves leadership back. If the broker is unknown or has a different epoch, the operation fails with
// STALE_BROKER_EPOCH.
//
// One operation produces at most maxElectionsAtATime records, so that they fit into the metadata log even if the
// controller's own disk is full. The next operation moves the remaining partitions.
type SetBrokerFull struct {
	BrokerID    int32
	BrokerEpoch int64
	Full        bool
}

// Decide returns the records for the broker and for the partitions whose leader changes.
func (op SetBrokerFull) Decide(img *Image, env Env) (Decision, error) {
	b, stale := registered(img, op.BrokerID, op.BrokerEpoch)
	if stale != nil {
		return Decision{}, stale
	}

	var d Decision
	if b.Full != op.Full {
		next := *b
		next.Full = op.Full
		d.Records = append(d.Records, BrokerRecord{next})
		// The elections below must see that the broker is full.
		var err error
		if img, _, err = img.Apply(img.Index+1, d.Records); err != nil {
			return Decision{}, err
		}
	}
	if !op.Full {
		return d, nil
	}

	e := newElections(img, env)
	for t, n := range img.partitionsWhere(e.movableFromFullBroker(op.BrokerID)) {
		if len(d.Records) >= maxElectionsAtATime {
			break
		}
		d.Records = e.reconsider(d.Records, t, n)
	}
	return d, nil
}

// movableFromFullBroker returns a predicate for the partitions that this full broker leads and that a broker with free
// space could lead.
func (e *elections) movableFromFullBroker(broker int32) func(p *PartitionInfo) bool {
	return func(p *PartitionInfo) bool {
		return p.Leader == broker && slices.ContainsFunc(p.ISR, func(id int32) bool { return e.mayLeadWithSpace(p, id) })
	}
}

// CanMoveLeadersFromFullBroker reports whether SetBrokerFull could move any leadership from this broker to one with
// free space.
func CanMoveLeadersFromFullBroker(img *Image, broker int32) bool {
	for range img.partitionsWhere(newElections(img, Env{}).movableFromFullBroker(broker)) {
		return true
	}
	return false
}
