package adopt

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
)

// A recovery is the import of a whole kbroker cluster into new directories, from the nodes that have survived the loss
// of the metadata quorum. The partitions are imported as usual. But instead of registering topics, the run gives the
// new broker the survivors' latest metadata, with its users, ACLs and lists of remote segments.

// errRecoveryLoss means that the survivors may not have all acknowledged records.
var errRecoveryLoss = errors.New("the source directories may not have all acknowledged records")

// chooseMode decides whether the run is a recovery.
func (r *run) chooseMode() error {
	if r.ownImage() == nil {
		return nil
	}
	whole := r.o.Topics == nil && !r.o.NoGroups && !r.o.NoTransactions
	r.recovery = whole && (r.image.ClusterID == "" || r.image.Formation() == r.recoveredFormation())
	if strings.HasPrefix(r.image.Formation(), r.recoveredFormationPrefix()) {
		if whole && !r.recovery {
			return errors.New("the target was already recovered from other directories of this cluster, and records can't " +
				"be added to its topics. Nothing was changed. Pass all survivors with --from, and a new --data-dir")
		}
		r.note("the target was already recovered, and gets no records from further survivors. Use a new directory for that")
	}
	if !r.recovery {
		r.note("users, ACLs, quotas and cluster links are not imported. To recover them, import everything into a new " +
			"directory")
		return nil
	}
	for name, configs := range r.o.TopicSettings.Given {
		if _, given := configs[metadata.RemoteStorageEnable]; given {
			return tieringChangeError(name)
		}
	}
	return nil
}

// recoveredFormation returns the formation ID of the recovered cluster. It keeps the lost cluster's brokers from
// joining with their old data, and lets a repeated run recognize its result.
func (r *run) recoveredFormation() string {
	return fmt.Sprint(r.recoveredFormationPrefix(), r.ownImage().Index)
}

func (r *run) recoveredFormationPrefix() string {
	return metadata.RecoveredFormationPrefix + r.ownImage().ClusterID + " at "
}

// checkRecoveryLosses lists the partitions in which acknowledged records may be missing, and rejects the plan unless
// the options accept that.
func (r *run) checkRecoveryLosses() error {
	var rejected []string
	for _, p := range r.partitions() {
		loss := r.recoveryLoss(p)
		if loss == "" {
			continue
		}
		loss = p.tp.String() + " " + loss
		r.losses = append(r.losses, loss)
		if !r.o.AcceptLoss && (p.from != nil || !r.o.MissingEmpty) {
			rejected = append(rejected, loss)
		}
	}
	unlisted := r.unlistedPartitions()
	r.losses = append(r.losses, unlisted...)
	if !r.o.AcceptLoss {
		rejected = append(rejected, unlisted...)
	}
	if len(rejected) == 0 {
		return nil
	}
	return fmt.Errorf("%w of %s: %s. Nothing was changed. Pass the directories of all surviving brokers with --from, or "+
		"pass --accept-loss to recover what is there", errRecoveryLoss, text.Counted(len(rejected), "partition"),
		joinNames(rejected))
}

// unlistedPartitions describes the partitions that a source has, but the metadata doesn't. Only older metadata that
// still lists a topic shows that it was deleted. Otherwise the metadata may have lost its latest entries.
func (r *run) unlistedPartitions() (losses []string) {
	for _, s := range r.sources {
		for _, p := range s.Partitions {
			img := r.ownImage()
			listed := img.Partition(p.TP.Topic, p.TP.Partition) != nil &&
				(p.TopicID == storage.TopicID{} || img.TopicByID(p.TopicID) != nil)
			deleted := img.TopicByID(p.TopicID) == nil &&
				slices.ContainsFunc(r.sources, func(o *source) bool { return o.topics[p.TopicID] != nil })
			if !listed && !deleted && r.selectsTopic(p.TP.Topic) {
				losses = append(losses, fmt.Sprintf("%v (is left out: %s has it, but the metadata doesn't. Unless it was "+
					"deleted, import it like a stray directory)", p.TP, s.dir))
			}
		}
	}
	return losses
}

// recoveryLoss describes which of a partition's acknowledged records may be missing, or returns "" if the metadata
// shows that the source has them all.
func (r *run) recoveryLoss(p *partition) string {
	known, remote := r.metadata.topics[p.id].partitions[p.tp.Partition], r.remoteLog(p)
	switch {
	case p.from == nil && r.neverWritten(known):
		return ""
	case p.from == nil && !remote.Empty():
		return fmt.Sprintf("(in no source directory; only the offsets below %d are in tiered storage)", remote.End)
	case p.from == nil:
		return "(in no source directory)"
	case p.mayLack != "":
		return "(" + p.mayLack + ")"
	}
	if remote != nil {
		if from, local := max(remote.Start, remote.End), p.localStart(); from < local {
			return fmt.Sprintf("(offsets %d to %d are neither on disk nor listed as tiered)", from, local-1)
		}
	}
	return ""
}

// neverWritten reports whether the absence of a partition's directory is expected. A standalone broker with one data
// directory creates a partition's directory only when the first record arrives.
func (r *run) neverWritten(p *kafkaPartition) bool {
	brokers := r.ownImage().Brokers()
	return len(brokers) == 1 && brokers[0].Internal == "" && len(brokers[0].LogDirs) == 1 &&
		slices.Equal(p.replicas, []int32{brokers[0].ID}) &&
		slices.ContainsFunc(r.sources, func(s *source) bool { return s.id == brokers[0].LogDirs[0] })
}

// seedMetadata writes the recovered broker's metadata log, and creates the partitions that no source has.
func (r *run) seedMetadata() error {
	if r.image.ClusterID == "" {
		op := r.operation(r.topics)
		img, err := r.ownImage().Recovered(metadata.Recovery{ClusterID: r.manager.ClusterID(), NodeID: r.o.NodeID,
			Formation: r.recoveredFormation(), Topics: op.Topics, NextProducerID: op.NextProducerID,
			Survivor: r.survivingBroker()})
		if err != nil {
			return fmt.Errorf("recovering the metadata: %w", err)
		}
		if err := quorum.SeedImage(r.o.FS, r.o.MetadataDir, img, r.o.NodeID); err != nil {
			return fmt.Errorf("writing the recovered metadata: %w", err)
		}
	}
	for _, p := range r.partitions() {
		if p.from != nil {
			continue
		}
		if _, err := r.manager.Open(p.tp, p.id, storage.DefaultLogConfig()); err != nil {
			return fmt.Errorf("creating the empty partition %v: %w", p.tp, err)
		}
	}
	return nil
}

// survivingBroker returns the node ID of the first source that has partitions, or -1.
func (r *run) survivingBroker() int32 {
	for _, s := range r.sources {
		if len(s.Partitions) > 0 {
			return s.NodeID
		}
	}
	return -1
}

// printRecovery prints what a recovery keeps, and what it may lose.
func (r *run) printRecovery() {
	img := r.ownImage()
	r.printf("recovery: the cluster becomes standalone broker %d, with its configs, users, ACLs, quotas and "+
		"cluster links\n", r.o.NodeID)
	if n := img.NumTieredPartitions(); n > 0 {
		r.printf("recovery: the broker takes over the tiered storage of %s; start it with the same --tiered-storage\n",
			text.Counted(n, "partition"))
	}
	risks := slices.Clone(r.losses)
	if r.recoversCluster() {
		risks = append(risks, "records that were acknowledged with acks=1, and not replicated yet",
			"records that the only surviving in-sync replica has lost without a trace, as an older copy of its disk has",
			fmt.Sprintf("records that the cluster accepted without these nodes, and changes after metadata offset %d, "+
				"such as a longer retention", img.Index))
	}
	if slices.ContainsFunc(r.sources, func(s *source) bool { return !s.Clean && len(s.Partitions) > 0 }) {
		risks = append(risks, "the latest records, if a source ran with --durability os and its machine lost power")
	}
	if len(risks) > 0 {
		r.printf("may be lost:\n  %s\n", strings.Join(risks, "\n  "))
	}
}

// printNextSteps prints what the operator has to do after a recovery.
func (r *run) printNextSteps() {
	r.printf("Start the broker on the new directory with --node-id %d. Never start the old directories again. To get a "+
		"cluster back, add brokers with empty directories, and run 'kbroker cluster spread'.\n", r.o.NodeID)
	if r.ownImage().NumRemoteSegments() > 0 {
		r.printf("Keep every broker's old directories until 'kbroker tier check' has found all objects intact: they may " +
			"have the last copy of tiered records.\n")
	}
}
