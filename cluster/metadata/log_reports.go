package metadata

import (
	"maps"
	"slices"
)

// LogPosition describes how much of a partition a replica's log holds.
type LogPosition struct {
	// Start and End are the local log start offset and the log end offset.
	Start int64 `json:"Start,omitempty"`
	End   int64 `json:"End,omitempty"`
	// LastEpoch is the leader epoch of the last record, or -1 if the log is empty.
	LastEpoch int32 `json:"LastEpoch,omitempty"`
}

// LogReport is what a broker tells the controller about one of its replicas.
type LogReport struct {
	TopicID   TopicID `json:"TopicID"`
	Partition int32   `json:"Partition,omitempty"`
	// LeaderEpoch is the leader epoch that the replica has applied. If the partition has no leader in that epoch, the log
	// can't grow or shrink, and the position and the high watermark are set.
	LeaderEpoch int32 `json:"LeaderEpoch,omitempty"`
	LogPosition
	HighWatermark int64 `json:"HighWatermark,omitempty"`
	// LastEpochLength is the number of offsets that LastEpoch has in the log.
	LastEpochLength int64 `json:"LastEpochLength,omitempty"`
	// EpochAge is storage.Log.EpochAge.
	EpochAge int64 `json:"EpochAge,omitempty"`
	// Verified is set if the log is known to hold all that it held when the replica was last in sync or an eligible
	// leader: it matches what the broker's previous process recorded at its shutdown.
	Verified bool `json:"Verified,omitempty"`
	// Damaged is set if records between Start and End are missing or corrupt.
	Damaged bool `json:"Damaged,omitempty"`
	// Scrubbed is set if the whole log has just been verified, because it is about to become the last copy.
	Scrubbed bool `json:"Scrubbed,omitempty"`
	// StartUnverified is set if records before Start may have been lost rather than deleted.
	StartUnverified bool `json:"StartUnverified,omitempty"`
	// Unreadable is set if the log can't be opened, or has failed.
	Unreadable bool `json:"Unreadable,omitempty"`
	// Postponed is set with Unreadable if the log may be intact, but its broker is short of space or descriptors.
	Postponed bool `json:"Postponed,omitempty"`
	// Conflict is set if following the leader would have required the replica to truncate committed records.
	Conflict bool `json:"Conflict,omitempty"`
	// Resigns is set by a follower that is about to remove committed records, and must not be elected afterwards. It is
	// valid only in PartitionEpoch, which is set with it. Controllers before format version 16 ignore both.
	Resigns        bool  `json:"Resigns,omitempty"`
	PartitionEpoch int32 `json:"PartitionEpoch,omitempty"`
	// Abandoned is set by a leader whose follower has truncated records of these epochs.
	Abandoned AbandonedEpochs `json:"Abandoned,omitzero"`
}

// Observations holds what the active controller knows about the brokers, but doesn't store in the metadata log. A new
// controller starts without it, and the brokers send their reports again. A nil *Observations describes a cluster in
// which no broker is absent, and none reports its logs.
type Observations struct {
	// Absent are the brokers that aren't fenced yet, but whose registered process is probably gone.
	Absent []int32
	// Older are the brokers that run a version which doesn't report its logs.
	Older []int32
	// Delayed are the restarted brokers to which BalanceLeaders doesn't return leadership yet.
	Delayed []int32

	reports map[int32]*brokerReports
}

// brokerReports holds the latest report about each replica of a broker, from one broker epoch.
type brokerReports struct {
	epoch int64
	logs  map[changedPartition]LogReport
}

// Record stores the reports of op, unless they come from an earlier process of the broker.
func (o *Observations) Record(img *Image, op ReportLogs) {
	if _, stale := registered(img, op.BrokerID, op.BrokerEpoch); stale != nil {
		return
	}

	if o.reports == nil {
		o.reports = map[int32]*brokerReports{}
	}
	b := o.reports[op.BrokerID]
	if b == nil || b.epoch != op.BrokerEpoch {
		b = &brokerReports{epoch: op.BrokerEpoch, logs: map[changedPartition]LogReport{}}
		o.reports[op.BrokerID] = b
	}

	for _, r := range op.Logs {
		key := changedPartition{r.TopicID, r.Partition}
		if old, known := b.logs[key]; !known || old.LeaderEpoch <= r.LeaderEpoch { // a request may arrive late
			b.logs[key] = r
		}
	}

	// Reports about deleted partitions must not accumulate.
	if len(b.logs) > img.NumPartitions() {
		maps.DeleteFunc(b.logs, func(key changedPartition, _ LogReport) bool { return img.partitionByID(key) == nil })
	}
}

func (o *Observations) absent(broker int32) bool {
	return o != nil && slices.Contains(o.Absent, broker)
}

func (o *Observations) delayed(broker int32) bool {
	return o != nil && slices.Contains(o.Delayed, broker)
}

// older reports whether a broker sends no reports, so that an election must not wait for one.
func (o *Observations) older(broker int32) bool { return o == nil || slices.Contains(o.Older, broker) }

// report returns the latest report about a replica from the broker's current process.
func (o *Observations) report(img *Image, broker int32, key changedPartition) (LogReport, bool) {
	if o == nil {
		return LogReport{}, false
	}
	b, info := o.reports[broker], img.Broker(broker)
	if b == nil || info == nil || b.epoch != info.Epoch {
		return LogReport{}, false
	}
	r, ok := b.logs[key]
	return r, ok
}

func (i *Image) partitionByID(key changedPartition) *PartitionInfo {
	t := i.TopicByID(key.id)
	if t == nil || key.partition < 0 || int(key.partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[key.partition]
}

// ReportLogs tells the controller about a broker's replicas that have no leader, are damaged, conflict with their
// leader, or resign. The controller passes it to Observations.Record before it calls Decide. Its result is a
// ReportedLogs, and it fails with STALE_BROKER_EPOCH if the broker has restarted.
type ReportLogs struct {
	BrokerID    int32       `json:"BrokerID"`
	BrokerEpoch int64       `json:"BrokerEpoch"`
	Logs        []LogReport `json:"Logs"`
}

// ReportedLogs is the result of ReportLogs. That of an older controller is the zero value.
type ReportedLogs struct {
	// Resignations is set if the controller acts on LogReport.Resigns.
	Resignations bool `json:"Resignations,omitempty"`
}

// Decide returns the records of the resignations, and of the elections that the reports make possible or necessary.
func (op ReportLogs) Decide(img *Image, env Env) (Decision, error) {
	if _, stale := registered(img, op.BrokerID, op.BrokerEpoch); stale != nil {
		return Decision{}, stale
	}

	var records []Record
	e := newElections(img, env)
	seen := make(map[changedPartition]bool, len(op.Logs))
	for _, r := range op.Logs {
		key := changedPartition{r.TopicID, r.Partition}
		p := img.partitionByID(key)
		if p == nil || seen[key] || !slices.Contains(p.Replicas, op.BrokerID) {
			continue // deleted or moved meanwhile
		}
		seen[key] = true

		records = append(records, img.abandonedRecords(r)...)
		switch {
		case e.disputesLeader(p, op.BrokerID, r):
			disputed := p.inDispute(op.BrokerID)
			records = append(records, PartitionRecord{TopicID: r.TopicID, Partition: r.Partition, PartitionInfo: disputed})
		case r.Resigns && r.PartitionEpoch == p.PartitionEpoch && !leaderless(p) && p.Leader != op.BrokerID:
			records = e.resign(records, img.TopicByID(r.TopicID), r.Partition, op.BrokerID)
		default:
			records = e.reconsider(records, img.TopicByID(r.TopicID), r.Partition)
		}
	}
	return Decision{Records: records, Result: ReportedLogs{Resignations: true}}, nil
}

// resign appends the record that removes a follower from the ISR, the ELR and LastKnownELR.
func (e *elections) resign(records []Record, t *TopicInfo, partition, follower int32) []Record {
	emptied := noRestarts()
	emptied.wiped = follower
	return e.change(records, t, partition, electAny, emptied, func(next *PartitionInfo) {
		next.ISR = withoutID(next.ISR, follower)
	})
}

// disputesLeader reports whether a broker's report casts doubt on the log of the partition's current leader.
func (e *elections) disputesLeader(p *PartitionInfo, reporter int32, r LogReport) bool {
	if leaderless(p) || r.LeaderEpoch != p.LeaderEpoch {
		return false
	}
	if reporter == p.Leader {
		return e.wonBeforeItsDamageShowed(p, r)
	}
	return r.Conflict
}

// wonBeforeItsDamageShowed reports whether a leader would have lost the comparison of logs with the damage that it now
// reports. That may lie in uncommitted records, which no other replica could repair or fetch past.
func (e *elections) wonBeforeItsDamageShowed(p *PartitionInfo, leader LogReport) bool {
	if !leader.Damaged || leader.LeaderEpoch != p.LeaderEpoch || len(p.ISR) != 1 {
		return false
	}

	mayBeBetter := func(id int32) bool {
		if !e.present(p, id) {
			return false
		}
		r, reported := e.env.Observed.report(e.img, id, changedPartition{id: leader.TopicID, partition: leader.Partition})
		if !reported {
			// A candidate that was down at the election reports only in the next comparison.
			return !e.env.Observed.older(id)
		}
		intact := !r.Unreadable && !r.Damaged && r.LastEpoch <= r.LeaderEpoch
		return intact && r.End >= leader.HighWatermark
	}
	return slices.ContainsFunc(unionIDs(p.ELR, p.LastKnownELR), mayBeBetter)
}

// deposeDamagedLeaders returns the records that repeat the comparison of logs wherever wonBeforeItsDamageShowed.
func (e *elections) deposeDamagedLeaders() (records []Record) {
	hasRivals := func(p *PartitionInfo) bool { return p.Leader != noBroker && len(p.ELR)+len(p.LastKnownELR) > 0 }
	for t, n := range e.img.partitionsWhere(hasRivals) {
		p := t.Partitions[n]
		r, _ := e.env.Observed.report(e.img, p.Leader, changedPartition{id: t.ID, partition: n})
		if e.wonBeforeItsDamageShowed(p, r) {
			records = append(records, PartitionRecord{TopicID: t.ID, Partition: n, PartitionInfo: p.inDispute(p.Leader)})
		}
	}
	return records
}

// inDispute returns the state of a partition after a follower has reported that the leader is missing committed
// records. Either of them may be the one with the bad disk, so neither is believed: the partition has no leader until
// their logs have been compared.
func (p *PartitionInfo) inDispute(follower int32) PartitionInfo {
	next := *p
	next.LastKnownELR = []int32{p.Leader}
	for _, ids := range [][]int32{p.ISR, p.ELR, p.LastKnownELR, {follower}} {
		next.LastKnownELR = unionIDs(next.LastKnownELR, ids)
	}
	next.Leader = noBroker
	next.ISR, next.ELR = nil, nil
	next.LeaderEpoch++
	next.PartitionEpoch++
	return next
}

// ElectMissingLeaders elects leaders for the partitions that have none, where possible. The controller submits it when
// its Observations about a broker have changed. It has no result.
type ElectMissingLeaders struct{}

// Decide returns the records that set the new leaders.
func (ElectMissingLeaders) Decide(img *Image, env Env) (Decision, error) {
	return Decision{Records: newElections(img, env).electMissingLeaders()}, nil
}

// AwaitsElection reports whether a replicated partition has no leader although one of its replicas is on an active
// broker.
func (i *Image) AwaitsElection() bool {
	active := func(id int32) bool { return i.Broker(id) != nil && i.Broker(id).Active() }
	for t := range i.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == noBroker && len(p.Replicas) > 1 && slices.ContainsFunc(p.Replicas, active) {
				return true
			}
		}
	}
	return false
}
