package brokers

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Config configures one run.
type Config struct {
	Seed   uint64
	Faulty Faulty
	// Swarm lets the seed choose the features and faults. Only Faulty, Replication and Trace may be set with it.
	Swarm bool
	swarm swarm
	// Handovers repeatedly moves the group coordinator while the previous one is isolated. Clients commit and read offsets
	// meanwhile.
	Handovers bool
	// LateMetadata repeatedly delays one broker's metadata while its coordinators move. Its clients must never get a
	// fatal error.
	LateMetadata bool
	// Groups replaces transactions with a group whose members read the log, using the classic and the consumer protocol.
	Groups bool
	// Streams replaces transactions with instances of a Kafka Streams application that read the log.
	Streams  bool
	Topology Topology
	// Replication is drawn from the seed if it is the zero value.
	Replication Replication
	// Damage lists what a broker's storage may come back as, in addition to the other random faults.
	Damage []DamageKind
	// Compaction compacts all topics, and removes their tombstones and markers within seconds.
	Compaction bool
	// CleanUp removes the same segments from all replicas of one partition. It excludes Compaction and Damage.
	CleanUp bool
	// CleanUpActive extends CleanUp to the active segments.
	CleanUpActive bool
	// Retention makes the records of the log expire within seconds. It excludes CleanUp.
	Retention bool
	// Deletions adds a topic that is deleted and created again, while transactions write to it and consumers read it.
	Deletions bool
	// UncleanElections adds a partition that an operator takes away from its only in-sync replica. It excludes Damage.
	UncleanElections bool
	// SoundDisks leaves out all storage faults, so that no alarm is ever justified.
	SoundDisks bool
	// Cancellations adds reassignments that are canceled or replaced soon after they have started.
	Cancellations bool
	// Incident, unless empty, replaces the random faults. It needs a Topology.
	Incident Incident
	// Trace, if set, receives a line for each event.
	Trace io.Writer
}

// Faulty lists bugs that the simulation can inject, to prove that it detects them.
type Faulty struct {
	server.Mistakes
	// TruncateToHighWatermark makes followers truncate their logs to the high watermark they know when the leader changes,
	// without comparing the rest with the leader's log.
	TruncateToHighWatermark bool
	// ElectOutsideISR makes the controller elect leaders that aren't in sync.
	ElectOutsideISR bool
	// AckBeforeFollowerSync makes followers report records to their leaders before they are synced, despite fsync
	// durability.
	AckBeforeFollowerSync bool
	// NewLeadersSkipVerification makes leaders append transactional records without asking the transaction's coordinator,
	// if the partition had another leader earlier.
	NewLeadersSkipVerification bool
	// LateMarkers accepts markers from a connection that the sending broker has already replaced.
	LateMarkers bool
	// ForgetVotes makes nodes lose their vote at each restart, and restarts them while an election is in progress.
	ForgetVotes bool
	// IgnoreOlderSnapshots makes brokers ignore snapshots of the metadata that don't name them as members, as Raft does.
	IgnoreOlderSnapshots bool
	// OldOffsets makes a group coordinator return offsets without checking that no other one has replaced it.
	OldOffsets bool
	// UnconfirmedErrors makes coordinators send fatal errors without checking that no other one has replaced them.
	UnconfirmedErrors bool
	// IgnoreRacks hides the racks from the controller.
	IgnoreRacks bool
	// AnonymousExits reports the exit of a node's process without identifying the process.
	AnonymousExits bool
	// IgnoreStalls stops brokers from reporting a stalled disk.
	IgnoreStalls bool
	// BlockingMetadataIO makes a node do nothing else while it waits for the metadata log.
	BlockingMetadataIO bool
	// NoProbes makes leaders decide whether a follower is in sync from its fetches alone, without probing it.
	NoProbes bool
	// FixedSession disables the backoff of the broker session.
	FixedSession bool
	// BlockingTruncation makes a follower process no response from a leader while it truncates one of that leader's
	// partitions.
	BlockingTruncation bool
	// FetchesNeedLease makes a leader without a lease reject its followers' fetches.
	FetchesNeedLease bool
	// WallClockLag makes leaders measure their followers' lag on the wall clock.
	WallClockLag bool
	// PlaceOnActiveBrokers makes the controller ignore racks whose brokers are all down when it creates a topic.
	PlaceOnActiveBrokers bool
	// ServeUnregistered makes a restarted broker serve its followers before it has registered.
	ServeUnregistered bool
	// TrustRestarted lets a restarted broker stay an eligible leader without a comparison of logs.
	TrustRestarted bool
	// TruncateCommitted makes followers truncate committed records without an unclean election.
	TruncateCommitted bool
	// HideHoles stops brokers from reporting damaged logs to the controller.
	HideHoles bool
	// NoManifests makes a damaged log forget which segments it should have.
	NoManifests bool
	// HideCompaction stops leaders from telling their followers how far their logs are compacted.
	HideCompaction bool
	// IgnoreUnconfirmed hides from leaders which of a follower's records they may never have had.
	IgnoreUnconfirmed bool
	// StopOnLoss stops leaders from recording losses.
	StopOnLoss bool
	// FollowersExpire makes followers apply retention by their own clocks.
	FollowersExpire bool
	// IgnoreDeletions hides the deletion of a topic from a running broker's replicas.
	IgnoreDeletions bool
	// DeleteMovedReplicas makes every replica that has moved count as deleted, even if its broker has kept it.
	DeleteMovedReplicas bool
	// WinnerErasesLog makes the winner of an unclean election discard its log.
	WinnerErasesLog bool
	// IgnoreFollowerGaps makes leaders send consumers to followers that lack their offsets.
	IgnoreFollowerGaps bool
	// TrustInherited makes a leader assume that no marker is lost for the transactions that it has fetched as a follower.
	TrustInherited bool
}

// Result is the outcome of a run.
type Result = history.Result[Stats]

// Stats counts events, so that a run that does nothing is noticed.
type Stats struct {
	Events, Kills, PowerCuts, Pauses, Cuts, Restarts, Reassignments, Elections, ISRChanges int
	Writes, Reads, FollowerReads, Truncations, Controllers, FalseAlarms, Jumps             int
	Commits, Aborts, Fenced, Resends, Coordinators, RemoteMarkers, MemberChanges           int
	Copied, Rebalances, OffsetReads, FullDisks                                             int
	Joins, Replacements, Unregistrations, SnapshotsSent                                    int
	SlowDisks, HangingDisks, NarrowLinks                                                   int
	// PaddedPowerCuts is 1 if a broker has lost power while one of its partitions had zero padding.
	PaddedPowerCuts int
	// MetadataDelays counts the faults of Config.LateMetadata.
	MetadataDelays int
	// Fencings counts how often a running broker was fenced.
	Fencings int
	// Coalesced counts the batches that were written in the same append as an earlier batch.
	Coalesced int
	// Damages counts how often a broker's storage came back different.
	Damages int
	// Cleanings counts the compactions that removed records, and CleanUps the scripts that removed segments.
	Cleanings, CleanUps int
	// LostMarkers counts the transaction markers that those scripts took, or that leaders replaced.
	// DeferredRepairs counts the attempts on a nearly full disk.
	LostMarkers, DeferredRepairs int
	// Expirations counts the runs of retention that deleted records, and Deletions the deleted topics.
	Expirations, Deletions int
	// Redirects counts how often a consumer was sent to another replica.
	Redirects int
	// UncleanElections counts those elections, or the requests for them. KeptReplicas counts the moved replicas that
	// became strays.
	UncleanElections, KeptReplicas int
	// DroppedRecords counts the committed records that unclean elections took, and Forfeits the elections whose winners
	// may have lacked more than an end.
	DroppedRecords, Forfeits int
	// Only Config.Swarm has these.
	RecordDeletions, ExpiredProducers, CleanerPauses, AbortedCleanings, BrokenMinorities int
	// StaleTransactions counts how often a follower has appended in the state that staleCheckpoints aims at.
	StaleTransactions int
	// EarlyRolls and FullFollowerCleanings count what swarm.tightSpace aims at.
	EarlyRolls, FullFollowerCleanings int
	// Blackouts counts the power failures of all nodes.
	Blackouts int
	// MirrorChecks counts the comparisons of a caught-up mirror with its source. MirrorCopies counts how often a mirror
	// was emptied to copy it again, and InterruptedCopies the faults that were aimed at such a copy.
	MirrorChecks, MirrorCopies, InterruptedCopies, SourceRollbacks, Promotions int
	// Resignations and Conflicts count how often a follower has had one to report.
	Resignations, Conflicts int
}

// world is one run.
type world struct {
	clients.World
	cfg         Config
	stats       Stats
	replication Replication
	digest      vfs.Digest

	fsync                    bool
	length, syncTime, calm   int64
	txnTimeoutMillis         int64
	lagMillis                int64
	static, controllerStatic *config.Static
	// copying is set if the run has a group that copies the log. Otherwise it has producers that write transactions.
	copying bool
	// looking is set while the simulation itself reads committed offsets. The coordinator then responds immediately.
	looking     bool
	topics      []clients.Topic
	nodes       []*node // indexed by node ID - 1
	cut         map[[2]int32]int64
	leaving     *node // the node being removed; left is set once it is gone
	left        bool
	damaged     *node // the node whose storage is about to be damaged, or isn't repaired yet
	machines    int   // the number of machines created so far
	nextPID     int64
	leaders     map[leadership]int32                        // the node that appended in each leader epoch
	latestEpoch map[storage.TopicPartition]int32            // the latest leader epoch of each partition
	committed   map[storage.TopicPartition]map[int64]record // the committed records, by offset
	controllers map[int32]int32                             // the controller of each term

	// newest is the newest image that any node has ever had.
	newest *metadata.Image
	// committedEnd has each partition's highest high watermark since its last permitted loss.
	committedEnd map[storage.TopicPartition]int64
	// committedEpoch has the leader epoch of the batch in front of committedEnd, or -1 if that is unknown.
	committedEpoch map[storage.TopicPartition]int32
	// highestCommit is like committedEnd, but includes the high watermarks of damaged replicas.
	highestCommit map[storage.TopicPartition]int64
	losses        map[storage.TopicPartition]*permittedLoss
	// groupGoal has the offsets that the group must have committed in the end.
	groupGoal map[storage.TopicPartition]int64
	appended  []appendedBatch
	fetches   map[followership]seenFetches
	// rejectedByDeposed has the first values of the batches that a replaced leader has found out of sequence.
	rejectedByDeposed []string
	// deletionsRemovedBelow has the offset below which some replica has removed a tombstone or a marker.
	deletionsRemovedBelow map[storage.TopicPartition]int64
	// These bound how far any broker's clock has been ahead of the clients', and behind it.
	maxAheadMillis, maxBehindMillis int64

	// unreplicated has the uncommitted records that were lost with the only disk that had them.
	unreplicated map[storage.TopicPartition]storage.OffsetSet
	// givenUp has the offsets that a leader has recorded as lost, and markers has all that leaders have appended.
	givenUp map[storage.TopicPartition]storage.OffsetSet
	markers map[storage.TopicPartition][]record
	// marksWithHoles lists the responses whose last stable offset may have missed a transaction.
	marksWithHoles []marksWithHoles

	retentionMillis int64
	// maxSkewMillis is the largest difference between two nodes' clocks at any run of retention so far.
	maxSkewMillis int64
	// removed is what Config.CleanUp has removed, or the zero value.
	removed removal
	// strandedUntil is the time until which a leader of the lossy partition is cut off or away.
	strandedUntil int64
	absence       absence
	// mirroring is nil unless the run has a mirror.
	mirroring *mirroring
	// lossyRecords are all records that were ever committed in the lossy partition, with repetitions.
	lossyRecords []record

	// These flags record whether the incident has started, and what it forbids. checkedIndex is the last metadata index
	// that was checked against them.
	incidentStarted, noFencing, noShrinks, limitFencings bool
	checkedIndex                                         uint64
	// quorumDownUntil is the time until which all Raft messages are lost.
	quorumDownUntil int64
	// loweredEpochs has the batches that have come back with an earlier leader epoch.
	loweredEpochs []loweredEpoch
}

type leadership struct {
	tp    storage.TopicPartition
	epoch int32
}

const (
	// minVoters and maxVoters bound the size of a complete quorum.
	minVoters  = 3
	maxVoters  = 5
	numRacks   = 3
	topicName  = "log"
	copyName   = "copy"
	wallMillis = int64(1_700_000_000_000)

	producerExpiryMillis = 24 * 3600_000
)

// reachable reports whether messages currently pass from one node to another.
func (w *world) reachable(from, to int32) bool { return w.cutUntil(from, to) <= w.Now }

// cutUntil returns the time until which no message passes from one node to another.
func (w *world) cutUntil(from, to int32) int64 {
	if w.nodes[from-1].broken == isolated || w.nodes[to-1].broken == isolated {
		return forever
	}
	return w.cut[[2]int32{from, to}]
}

func (w *world) quorumDown() bool { return w.Now < w.quorumDownUntil }

// seeded is an io.Reader that returns bytes from the run's random number generator.
type seeded struct{ r *rand.Rand }

func (s seeded) Read(b []byte) (int, error) {
	for i := 0; i < len(b); i += 8 {
		var x [8]byte
		binary.LittleEndian.PutUint64(x[:], s.r.Uint64())
		copy(b[i:], x[:])
	}
	return len(b), nil
}

// partitions returns the partitions of all topics, or of one topic, in order.
func (w *world) partitions(of ...string) (all []storage.TopicPartition) {
	for _, t := range w.topics {
		if len(of) > 0 && !slices.Contains(of, t.Name) {
			continue
		}
		for i := range t.Partitions {
			all = append(all, storage.TopicPartition{Topic: t.Name, Partition: i})
		}
	}
	return all
}
