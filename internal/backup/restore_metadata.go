package backup

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/restored"
)

// epochIncrement is added to the leader and partition epochs. Clients that keep running across the restore may have
// seen higher epochs than those in the backup, and would ignore metadata with lower epochs.
const epochIncrement = 1000

// restoredImage returns the metadata with which the brokers start. It contains none of the original cluster's
// addresses, directories or remote segments. All replicas are in the ISR, because each one is restored. In a cluster,
// leaders are elected when the brokers register.
func (pl *planner) restoredImage() (*metadata.Image, error) {
	brokers, index := pl.brokers, max(pl.source.Index, 1)
	records := restoredBrokers(brokers, index)
	keepTopic := func(name string) bool { return !pl.plan.omitted[name] }
	for _, record := range pl.source.Records() {
		switch old := record.(type) {
		case metadata.BrokerRecord, metadata.RemoteLogRecord:
		case metadata.ConfigRecord:
			records = append(records, old.ForRestore(keepTopic)...)
		case metadata.TopicRecord:
			if keepTopic(old.Name) {
				records = append(records, old)
			}
		case metadata.PartitionRecord:
			if keepTopic(pl.source.TopicByID(old.TopicID).Name) {
				old.PartitionInfo = restoredPartition(old.PartitionInfo, brokers)
				records = append(records, old)
			}
		default:
			records = append(records, record)
		}
	}
	records = append(records, pl.pauseLinks()...)
	records = append(records, metadata.LastBackupRecord(pl.backup.Time.UnixMilli())) // lets KbrokerBackupTooOld fire

	if pl.Tiered == nil { // otherwise the partitions may reach further
		records = append(records, pl.source.LoweredEndRecords(pl.plan.ends)...)
	}
	if pl.needsNoStore() {
		records = append(records, metadata.OptionalTieringRecord())
	}
	if pl.Expired == KeepExpired {
		records = append(records, pl.disableRetention()...)
	}
	img, _, err := (&metadata.Image{}).Apply(index, records)
	if err == nil {
		img, _, err = (&metadata.Image{}).Apply(index, append(records, metadata.FormationRecord(pl.restoreID(img))))
	}
	if err != nil {
		return nil, fmt.Errorf("the backup's metadata is %w: %w", errCorrupt, err)
	}
	return img, nil
}

// pauseLinks returns the records that keep the restored cluster links away from their sources, and notes each link.
func (pl *planner) pauseLinks() []metadata.Record {
	for _, l := range pl.source.Links() {
		if !l.Ending {
			pl.note("Cluster %s.", l.RestoredNotice())
		}
	}
	return pl.source.RestoredLinkRecords()
}

func restoredBrokers(brokers []int32, index uint64) (records []metadata.Record) {
	for _, id := range brokers {
		info := metadata.BrokerInfo{ID: id, Epoch: int64(index), Fenced: len(brokers) > 1}
		records = append(records, metadata.BrokerRecord{BrokerInfo: info})
	}
	return records
}

func restoredPartition(old metadata.PartitionInfo, brokers []int32) metadata.PartitionInfo {
	p := metadata.PartitionInfo{Leader: -1, LeaderEpoch: old.LeaderEpoch + epochIncrement,
		PartitionEpoch: old.PartitionEpoch + epochIncrement}
	p.Replicas = slices.DeleteFunc(slices.Clone(old.Replicas), func(id int32) bool {
		return !slices.Contains(brokers, id) || slices.Contains(old.Removing, id)
	})
	if len(p.Replicas) == 0 {
		p.Replicas = brokers[:1]
	}
	p.ISR = p.Replicas
	if len(brokers) == 1 {
		p.Leader = brokers[0]
	}
	return p
}

// restoreID returns the ID by which the brokers of a cluster check that they were restored identically. It consists of
// the backup's name and a digest of the restored metadata, offsets and chunks.
func (pl *planner) restoreID(img *metadata.Image) string {
	digest := sha256.New()
	digest.Write(img.EncodeSnapshot())
	fmt.Fprintln(digest, pl.plan.millis)
	for _, p := range pl.plan.partitions {
		fmt.Fprintln(digest, p.PartitionID, p.Start, pl.plan.ends[p.TopicPartition()])
		for _, c := range pl.plan.chunks(p) {
			fmt.Fprintln(digest, c.SHA256)
		}
	}
	return fmt.Sprintf("%s%s (restore %x)", restored.IDPrefix, pl.backup.Name, digest.Sum(nil)[:8])
}
