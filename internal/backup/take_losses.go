package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/batch"
)

// findLosses sets m.Losses. names are the earlier backups.
func (t *taker) findLosses(ctx context.Context, m *Manifest, names []string) error {
	// AcceptLoss gives up only what an earlier run has reported, and nothing if it is needed for an unreadable partition.
	if !t.AcceptLoss || len(m.Missing()) > 0 {
		for _, losses := range byBackup(t.latest.Losses) {
			if err := t.recheckLosses(ctx, m, losses); err != nil {
				return err
			}
		}
	}
	if err := t.findLostCluster(ctx, m, names); err != nil {
		return err
	}
	return t.findNewLosses(ctx, m, names)
}

// findLostCluster counts the records of the previous backup as lost if m has none of its topics. If that backup is
// incomplete, it continues with the ones before.
func (t *taker) findLostCluster(ctx context.Context, m *Manifest, names []string) (err error) {
	for earlier := t.latest; earlier.Name != "" && !earlier.continuesIn(m); {
		if losses := earlier.goneIn(m); len(losses) > 0 {
			m.Losses = append(m.Losses, losses...)
			t.warn("The cluster has kept none of the topics of backup %[1]s. Unless you have restored another backup, it may "+
				"have started with an empty data directory: to get them back, restore with --backup %[1]s.", earlier.Name)
		}
		if len(earlier.Missing()) == 0 {
			break
		}
		if earlier, err = t.latestReadable(ctx, names[:slices.Index(names, earlier.Name)]); err != nil {
			return err
		}
	}
	return nil
}

// recheckLosses adds what remains of one backup's known losses to m.
func (t *taker) recheckLosses(ctx context.Context, m *Manifest, losses []loss) error {
	spared, err := Load(ctx, t.To, losses[0].Backup)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	case errors.Is(err, errCorrupt):
		spared = &Manifest{}
	case err != nil:
		return err
	}
	var checks []*lossCheck
	earlier, later := spared.byPartition(), m.byPartition()
	for _, l := range losses {
		if e, p := earlier[l.PartitionID], later[l.PartitionID]; e != nil && p != nil {
			checks = append(checks, l.recheck(e, p))
		} else if !l.expiredAt(m.Time.UnixMilli()) { // a topic may have been deleted in order to recover it from that backup
			m.Losses = append(m.Losses, l)
		}
	}
	return t.runLossChecks(ctx, m, checks)
}

// findNewLosses compares m with the previous backup. Where that is incomplete, it continues with the ones before.
func (t *taker) findNewLosses(ctx context.Context, m *Manifest, names []string) error {
	pending, checkedBelow := m.byPartition(), map[service.PartitionID]int64{}
	for earlier := t.latest; earlier.Name != ""; {
		var checks []*lossCheck
		rebuilt, incomplete := rebuiltTopics(earlier, m), map[service.PartitionID]*partition{}
		for _, e := range earlier.Partitions {
			id, p := e.PartitionID, pending[e.PartitionID]
			if p == nil || p.Topic == metadata.TransactionStateTopic { // every restore empties the transaction state
				continue
			}
			checks = append(checks, newLossCheck(earlier.Name, e, p, checkedBelow[id], m.Time.UnixMilli(), rebuilt[p.Topic]))
			if e.Missing != "" && (p.Missing == "" || p.End > e.End) {
				incomplete[id], checkedBelow[id] = p, max(checkedBelow[id], e.End)
			}
		}
		err := t.runLossChecks(ctx, m, checks)
		if pending = incomplete; err != nil || len(pending) == 0 {
			return err
		}
		if earlier, err = t.latestReadable(ctx, names[:slices.Index(names, earlier.Name)]); err != nil {
			return err
		}
	}
	return nil
}

// rebuiltTopics returns the tiered topics if the cluster was restored between two backups.
func rebuiltTopics(earlier, later *Manifest) map[string]bool {
	before, after, ok := imagesOf(earlier, later)
	if !ok || before.Formation() == after.Formation() {
		return nil
	}
	tiered := map[string]bool{}
	for topic := range after.Topics() {
		tiered[topic.Name] = topic.Partitions[0].Remote.Active()
	}
	return tiered
}

// runLossChecks adds the losses that the checks find to m.
func (t *taker) runLossChecks(ctx context.Context, m *Manifest, checks []*lossCheck) error {
	if err := forEach(ctx, t.env, Workers, checks, t.runLossCheck); err != nil {
		return err
	}
	for _, c := range checks {
		if len(c.Offsets) > 0 {
			m.Losses = append(m.Losses, c.loss)
		}
	}
	return nil
}

func (t *taker) runLossCheck(ctx context.Context, c *lossCheck) error {
	// The last counterpart is kept, because it may overlap many suspects.
	var last chunk
	var lastHeaders []batch.Header
	for _, suspect := range c.suspects() {
		earlier, err := t.loadHeaders(ctx, suspect)
		if isCorruptOrMissing(err) {
			c.unreadable(suspect)
			continue
		}
		if err != nil {
			return err
		}
		var later []batch.Header
		for _, counterpart := range c.counterparts(suspect) {
			if counterpart != last {
				if lastHeaders, err = t.loadHeaders(ctx, counterpart); err != nil {
					return t.counterpartError(ctx, err)
				}
			}
			last, later = counterpart, append(later, lastHeaders...)
		}
		c.compare(earlier, later)
	}
	return nil
}

// counterpartError makes the next round write a missing chunk of the new backup again.
func (t *taker) counterpartError(ctx context.Context, err error) error {
	if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	if err := t.inventory.refresh(ctx); err != nil {
		return err
	}
	return errPruned
}

// loadHeaders returns the headers of a chunk's batches. It tries twice, so that one bad download doesn't hide a loss.
func (t *taker) loadHeaders(ctx context.Context, c chunk) ([]batch.Header, error) {
	batches, err := c.load(ctx, t.To)
	if errors.Is(err, errCorrupt) {
		batches, err = c.load(ctx, t.To)
	}
	return slices.Collect(batch.EachHeader(batches)), err
}

// reportLosses warns about each backup that m spares.
func (t *taker) reportLosses(m *Manifest) {
	for _, losses := range byBackup(m.Losses) {
		var lost []string
		for _, l := range losses {
			lost = append(lost, fmt.Sprintf("%v of %v", describeSet(l.Offsets), l.PartitionID))
		}
		t.warn("Backup %s is exempt from --keep, because it is the last with records that the cluster seems to have lost: "+
			"%s. Once you no longer need them, back up with --accept-loss.", losses[0].Backup, text.Some(lost, 10))
	}
}
