package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/storage"
)

// RegisterBroker registers a broker when its process starts, with a higher broker epoch than any before (KIP-631). The
// broker is fenced until UnfenceBroker. It is removed from all ISRs, and other ISR members take over the partitions
// that its previous process led. If the same process registers again, it keeps its epoch. The result is a
// BrokerRegistration.
//
// The operation rejects:
//
//   - an ID that is registered with another metadata directory and isn't fenced (DUPLICATE_BROKER_REGISTRATION): it
//     belongs to another broker, or to a dedicated controller;
//   - a directory that another broker is registered with, or that was decommissioned (INVALID_REGISTRATION).
type RegisterBroker struct {
	// Broker is the new registration; Epoch, Fenced, Draining and Full are ignored.
	Broker BrokerInfo
	// Unclean indicates that the broker's previous process may have lost acknowledged records, so its replicas are no
	// longer eligible leaders.
	Unclean bool
	// Lost are the partitions whose data directory can't be read.
	Lost []storage.TopicPartition
	// Missing are the partitions that aren't in any data directory, although all directories are readable. Either they are
	// new to the broker, or a directory was replaced.
	Missing []storage.TopicPartition
	// Returned are the partitions in data directories that were missing at the broker's previous startup and are now
	// present.
	Returned []storage.TopicPartition `json:",omitempty"`
	// KnowsLinks is set if the broker supports cluster links. An older broker doesn't, and would accept writes to mirror
	// topics.
	KnowsLinks bool `json:",omitempty"`
	// Tiering is set if the broker has an object store for tiered storage.
	Tiering bool `json:"Tiering,omitempty"`
	// Reports is set at the first registration of a process that sends ReportLogs. Whatever Unclean says, its replicas of
	// replicated partitions then lead only after they have caught up with a leader, or their logs have been compared.
	Reports bool `json:"Reports,omitempty"`
	// DataDirs lets the controller tell whether all of the broker's directories are cordoned. Older brokers omit it.
	DataDirs DataDirs `json:"DataDirs,omitzero"`
	// MinISR is the broker's explicit min.insync.replicas, or 0. Brokers before format version 17 omit it.
	MinISR int `json:"MinISR,omitempty"`
}

// BrokerRegistration is the result of RegisterBroker.
type BrokerRegistration struct{ Epoch int64 }

// NeedsSync returns true: an epoch that other nodes have seen must not be reused, even after a power loss with
// --durability os.
func (op RegisterBroker) NeedsSync() bool { return true }

// Decide returns the records for the registration and for the partitions that have a replica on the broker.
func (op RegisterBroker) Decide(img *Image, env Env) (Decision, error) {
	if rejection := op.check(img); rejection != nil {
		return Decision{}, rejection
	}

	b, old := op.Broker, img.Broker(op.Broker.ID)
	// Keep the IDs of the old directories, because an unreadable directory may become readable again.
	if old != nil && len(op.Lost) > 0 {
		b.LogDirs = unionIDs(b.LogDirs, old.LogDirs)
	}

	// A process that is registered already has lost nothing, so its state and its partitions stay as they are.
	if old != nil && old.Incarnation == b.Incarnation && b.Incarnation != (IncarnationID{}) {
		b.Epoch, b.Fenced, b.Draining, b.Full = old.Epoch, old.Fenced, old.Draining, old.Full
		return Decision{Records: []Record{BrokerRecord{b}}, Result: BrokerRegistration{b.Epoch}}, nil
	}

	// The epoch is the index of this very entry, which no copy of the broker's disk from before its restart has.
	b.Epoch = int64(max(img.Index, env.Applied)) + 1
	if old != nil {
		b.Epoch = max(b.Epoch, old.Epoch+1)
	}
	b.Fenced = true
	b.Draining, b.Full = false, false

	records := append([]Record{BrokerRecord{b}}, reuseID(img, b.ID)...)
	if op.Tiering {
		records = append(records, tieringSupportRecord(b.ID, b.Incarnation))
	}
	if len(op.DataDirs.Paths) > 0 {
		records = append(records, dataDirsRecord(&b, op.DataDirs))
	}
	if c := img.Controller(b.ID); c != nil {
		if c.Directory != b.Directory {
			return Decision{}, NewAPIError(kerr.DuplicateBrokerRegistration,
				"A dedicated controller is already registered with node ID %d. Choose a different node.id for the broker.", b.ID)
		}
		records = append(records, removeController(b.ID)) // the dedicated controller becomes a combined node
	}

	records = append(records, firstBrokersMinISR(img, op.MinISR)...)
	records = append(records, op.partitionsAfterRestart(img, env, b.LogDirs)...)
	return Decision{Records: records, Result: BrokerRegistration{b.Epoch}}, nil
}

// check rejects a broker that can't serve this cluster's topics, or that conflicts with another broker.
func (op RegisterBroker) check(img *Image) *APIError {
	id, directory := op.Broker.ID, op.Broker.Directory
	switch {
	case !op.KnowsLinks && img.HasLinks():
		return NewAPIError(kerr.InvalidRegistration, "The cluster has cluster links, but broker %d runs a version that "+
			"does not support them. Upgrade it, or remove the links with 'kbroker follow stop'.", id)
	case !op.Tiering && img.NumTieredPartitions() > 0:
		return NewAPIError(kerr.InvalidRegistration, "The cluster has topics with tiered storage, but broker %d "+
			"has no object store. Start it with the same --tiered-storage as the other brokers.", id)
	case img.Decommissioned(id, directory):
		return NewAPIError(kerr.InvalidRegistration, "Broker %d was decommissioned. To add it to the cluster "+
			"again, start it with empty data directories.", id)
	}

	for _, other := range img.Brokers() {
		if other.ID != id && other.Directory == directory && directory != (DirectoryID{}) {
			return NewAPIError(kerr.InvalidRegistration,
				"Broker %d is already registered with the data directory that broker %d is using. "+
					"Each broker needs its own directory, which must not be a copy of another broker's.", other.ID, id)
		}
	}
	if old := img.Broker(id); op.replacesDirectoryOf(old) && !old.Fenced {
		return NewAPIError(kerr.DuplicateBrokerRegistration, "Another broker is registered with that broker id.")
	}
	return nil
}

// replacesDirectoryOf reports whether the broker has another metadata directory than an earlier registration, which may
// be nil. Either its disk was replaced, or it is a different broker with the same ID.
func (op RegisterBroker) replacesDirectoryOf(old *BrokerInfo) bool {
	return old != nil && old.Directory != (DirectoryID{}) && old.Directory != op.Broker.Directory
}

// partitionsAfterRestart returns the records that remove the broker from all ISRs, and that reflect what each of its
// replicas may have lost. logDirs are the data directories of the new registration.
func (op RegisterBroker) partitionsAfterRestart(img *Image, env Env, logDirs []DirectoryID) (records []Record) {
	id := op.Broker.ID
	old := img.Broker(id)
	replaced := op.replacesDirectoryOf(old)
	// The data of missing partitions counts as lost if a previously registered directory is gone. It also counts as lost
	// if there is no earlier registration, because the broker may have been replaced after it was unregistered.
	missingAreLost := old == nil || !containsIDs(logDirs, old.LogDirs)
	unreadable, missing, returned := partitionSet(op.Lost), partitionSet(op.Missing), partitionSet(op.Returned)

	e := newElections(img, env)
	e.leaves = id
	for t, n := range img.partitionsWhere(func(p *PartitionInfo) bool { return slices.Contains(p.Replicas, id) }) {
		tp, p := storage.TopicPartition{Topic: t.Name, Partition: n}, t.Partitions[n]

		restarts := noRestarts()
		if op.Unclean || replaced {
			restarts.unclean = id
		}
		if replaced || (missingAreLost && missing[tp]) {
			restarts.wiped = id
		}
		if op.Reports && len(p.Replicas) > 1 {
			restarts.restarted = id
		}

		records = e.change(records, t, n, electAny, restarts, func(next *PartitionInfo) {
			e.removeFromISR(next, id)
			if returned[tp] && p.recoversFromReturnedDir(id) {
				next.ISR = []int32{id}
			}
			next.Offline = withoutID(next.Offline, id)
			if unreadable[tp] {
				next.Offline = append(next.Offline, id)
			}
		})
	}
	return records
}

func partitionSet(list []storage.TopicPartition) map[storage.TopicPartition]bool {
	set := make(map[storage.TopicPartition]bool, len(list))
	for _, tp := range list {
		set[tp] = true
	}
	return set
}

// UnfenceBroker lets a registered broker lead partitions and join ISRs, once it has caught up with the metadata. The
// broker is elected leader of the leaderless partitions for which it is eligible. If the broker is unknown or has a
// different epoch, the operation fails with STALE_BROKER_EPOCH, as do FenceBroker and DrainBroker.
type UnfenceBroker struct {
	BrokerID    int32
	BrokerEpoch int64
}

// Decide returns the records that unfence the broker and elect leaders for leaderless partitions.
func (op UnfenceBroker) Decide(img *Image, env Env) (Decision, error) {
	b, stale := registered(img, op.BrokerID, op.BrokerEpoch)
	if stale != nil {
		return Decision{}, stale
	}
	if !b.Fenced {
		return Decision{}, nil
	}

	next := *b
	next.Fenced = false
	e := newElections(img, env)
	if next.Active() {
		e.joins = op.BrokerID
	}
	records := append([]Record{BrokerRecord{next}}, e.electMissingLeaders()...)

	if !env.Observed.older(b.ID) { // an older broker has no use for it
		records = append(records, unfencedEpochRecord(b))
	}
	return Decision{Records: append(records, matchMinISR(img, env)...)}, nil
}

// FenceBroker fences a broker whose process has exited or whose session has expired. Until it is unfenced, it leads no
// partition, is in no ISR, and isn't advertised to clients.
type FenceBroker struct {
	BrokerID    int32
	BrokerEpoch int64
}

// Decide returns the records that fence the broker and remove it from all leader roles and ISRs.
func (op FenceBroker) Decide(img *Image, env Env) (Decision, error) {
	b, stale := registered(img, op.BrokerID, op.BrokerEpoch)
	if stale != nil {
		return Decision{}, stale
	}
	if b.Fenced {
		return Decision{}, nil
	}

	next := *b
	next.Fenced = true
	records := newElections(img, env).leave(op.BrokerID)
	return Decision{Records: append(records, BrokerRecord{next})}, nil
}

// DrainBroker starts the controlled shutdown of a broker, at the broker's request: leadership moves to other in-sync
// replicas where possible, and the broker leaves the ISRs. The broker is still advertised to clients until it is
// fenced.
type DrainBroker struct {
	BrokerID    int32
	BrokerEpoch int64
}

// Decide returns the records that mark the broker as shutting down and remove it from all leader roles and ISRs.
func (op DrainBroker) Decide(img *Image, env Env) (Decision, error) {
	b, stale := registered(img, op.BrokerID, op.BrokerEpoch)
	if stale != nil {
		return Decision{}, stale
	}

	var d Decision
	if !b.Draining {
		next := *b
		next.Draining = true
		d.Records = append(d.Records, BrokerRecord{next})
	}
	d.Records = append(d.Records, newElections(img, env).leave(op.BrokerID)...)
	return d, nil
}

// registered returns the broker if it is registered with that epoch.
func registered(img *Image, id int32, epoch int64) (*BrokerInfo, *APIError) {
	b := img.Broker(id)
	switch {
	case b == nil:
		return nil, NewAPIError(kerr.StaleBrokerEpoch, "Broker %d isn't registered", id)
	case b.Epoch != epoch:
		return nil, NewAPIError(kerr.StaleBrokerEpoch, "Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}

// UnregisterBroker removes a broker's registration, even if the broker is running, as Kafka does. Its replicas and log
// directories are kept. The broker leads no partition and is not advertised to clients until it registers again. After
// that, it becomes the leader of those of its partitions that have no leader.
//
// A running broker in a cluster registers again immediately, unless it is cordoned, in which case it is decommissioned.
// A dedicated controller is unregistered in the same way, and soon leaves the metadata quorum.
type UnregisterBroker struct{ BrokerID int32 }

// Decide returns the records that move leadership away from the broker, possibly leaving partitions leaderless, and
// then remove the broker.
func (op UnregisterBroker) Decide(img *Image, env Env) (Decision, error) {
	if img.Controller(op.BrokerID) != nil {
		return Decision{Records: append(clearNodeMarks(img, op.BrokerID), removeController(op.BrokerID))}, nil
	}

	b := img.Broker(op.BrokerID)
	if b == nil {
		return Decision{}, NewAPIError(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", op.BrokerID)
	}
	if rejection := checkEvacuated(img, b); rejection != nil {
		return Decision{}, rejection
	}

	records := newElections(img, env).leave(b.ID)
	records = append(records, clearNodeMarks(img, b.ID)...)
	records = append(records, decommission(img, b)...)
	return Decision{Records: append(records, RemoveBrokerRecord(op))}, nil
}
