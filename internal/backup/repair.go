package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// repairReplyBytes is about how many bytes of records are sent to a broker at a time.
const repairReplyBytes = 4 << 20

// DamagedReplica is a replica that no other copy could repair.
type DamagedReplica struct {
	Broker    int32
	Partition string
}

// RepairOptions are the arguments of Repair.
type RepairOptions struct {
	From    objectstore.Store
	Damaged []DamagedReplica
	// Offer sends an offer to the cluster.
	Offer func(context.Context, scrub.Offer) (scrub.OfferProgress, error)
	Meter *progress.Meter
}

// RepairOutcome is what one backup has done for one replica.
type RepairOutcome struct {
	DamagedReplica
	Backup   string
	Repaired []storage.OffsetRange
	// Rejection is why the backup couldn't be used, or not completely. It is empty if it merely lacks records.
	Rejection string
}

// Repair offers the backups to the damaged replicas, the latest first, until they are intact. The brokers decide
// whether a backup fits. The outcomes are valid even if Repair returns an error.
func Repair(ctx context.Context, o RepairOptions) (outcomes []RepairOutcome, _ error) {
	names, err := Names(ctx, o.From)
	if err != nil {
		return nil, err
	}
	damaged := o.Damaged
	for _, name := range slices.Backward(names[max(len(names)-maxSearchedBackups, 0):]) {
		if len(damaged) == 0 {
			break
		}
		m, err := Load(ctx, o.From, name)
		if isCorruptOrMissing(err) {
			outcomes = append(outcomes, RepairOutcome{DamagedReplica: damaged[0], Backup: name, Rejection: err.Error()})
			continue
		}
		if err != nil {
			return outcomes, err
		}

		var left []DamagedReplica
		for _, replica := range damaged {
			result, err := o.offerBackup(ctx, m, replica)
			if err != nil {
				return outcomes, fmt.Errorf("repairing %s on broker %d: %w", replica.Partition, replica.Broker, err)
			}
			outcome := RepairOutcome{DamagedReplica: replica, Backup: name, Repaired: result.Repaired}
			if result.Error != scrub.ErrNoCopy.Error() {
				outcome.Rejection = result.Error
			}
			outcomes = append(outcomes, outcome)
			if result.Error != "" {
				left = append(left, replica)
			}
		}
		damaged = left
	}
	return outcomes, nil
}

// offerBackup serves the reads of a replica's repair from one backup, and returns the repair's result.
func (o RepairOptions) offerBackup(ctx context.Context, m *Manifest, to DamagedReplica) (scrub.OfferProgress, error) {
	i := slices.IndexFunc(m.Partitions, func(p *partition) bool { return p.String() == to.Partition })
	if i < 0 {
		return scrub.OfferProgress{Error: scrub.ErrNoCopy.Error()}, nil
	}
	stored := &storedLog{store: o.From, partition: m.Partitions[i]}
	offer := scrub.Offer{ID: rand.Text(), Broker: to.Broker, Partition: to.Partition, TopicID: stored.partition.TopicID,
		Offsets: stored.offsets()}
	for {
		next, err := o.Offer(ctx, offer)
		if err != nil || next.Done {
			return next, err
		}
		offer.Reply = nil
		if next.Wanted == nil {
			continue
		}

		found, err := stored.read(ctx, *next.Wanted, repairReplyBytes)
		offer.Reply = &scrub.OfferReply{Found: found}
		if err != nil {
			offer.Reply.Error = err.Error()
		}
		o.Meter.Add(int64(len(found.Records)))
	}
}
