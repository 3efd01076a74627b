package metadata

import "slices"

// SetBrokerFull records that a broker's disk is full, or no longer is. If it is full, other in-sync replicas with free
// space take over its leaderships; the rest stays with it. Once it has space again, BalanceLeaders gives its partitions
// back. An unknown broker or another epoch is STALE_BROKER_EPOCH.
//
// One operation produces at most maxElectionsAtATime records, so that they fit into the metadata log even if the
// controller's own disk is full; the next operation continues.
type SetBrokerFull struct {
	BrokerID    int32
	BrokerEpoch int64
	Full        bool
}

// Decide makes the records of the broker and of the partitions that others take.
func (op SetBrokerFull) Decide(img *Image, env Env) (Decision, error) {
	b, r := registered(img, op.BrokerID, op.BrokerEpoch)
	if r != nil {
		return Decision{}, r
	}
	var d Decision
	if b.Full != op.Full {
		next := *b
		next.Full = op.Full
		d.Records = append(d.Records, BrokerRecord{next})
		var err error
		if img, _, err = img.Apply(img.Index+1, d.Records); err != nil {
			return Decision{}, err
		}
	}
	if !op.Full {
		return d, nil
	}
	e := newElections(img, env)
	for t, n := range img.partitionsWhere(e.needsRoom(op.BrokerID)) {
		if len(d.Records) >= maxElectionsAtATime {
			break
		}
		d.Records = e.change(d.Records, t, n, electAny, noLosses(), func(*PartitionInfo) {})
	}
	return d, nil
}

// needsRoom reports for a partition whether this full broker leads it while another one with free space could.
func (e *elections) needsRoom(broker int32) func(p *PartitionInfo) bool {
	return func(p *PartitionInfo) bool {
		return p.Leader == broker && slices.ContainsFunc(p.ISR, func(id int32) bool { return e.hasRoomFor(p, id) })
	}
}

// OthersHaveRoom reports whether SetBrokerFull could give partitions of this broker to others.
func OthersHaveRoom(img *Image, broker int32) bool {
	for range img.partitionsWhere(newElections(img, Env{}).needsRoom(broker)) {
		return true
	}
	return false
}
