package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage/dirs"
)

// maxSearchedBackups limits how many backups are searched for a topic that the chosen one doesn't have.
const maxSearchedBackups = 100

// prepare runs the planner, and reads the manifests and chunks that it needs.
func (r *restorer) prepare(ctx context.Context) error {
	pl, err := r.startPlan(ctx)
	if err != nil {
		return err
	}
	return r.finishPlan(ctx, pl)
}

// startPlan chooses the backup, and checks the request against it.
func (r *restorer) startPlan(ctx context.Context) (*planner, error) {
	names, err := Names(ctx, r.From)
	if err != nil {
		return nil, err
	}
	m, err := r.loadRequested(ctx, names)
	if err != nil {
		return nil, err
	}
	r.result.Backup = m
	if r.Name == "" && r.Until.IsZero() {
		if err := r.checkContinuesSpared(ctx, m); err != nil {
			return nil, err
		}
	}
	older := names[:slices.Index(names, m.Name)]
	var earlier *Manifest
	if r.rewinds(m) {
		if earlier, err = r.loadEarlier(ctx, older); err != nil {
			return nil, err
		}
	}
	pl, err := newPlanner(r.RestoreRequest, m, earlier, r.env.now())
	if missing, ok := errors.AsType[*missingTopicError](err); ok {
		return nil, fmt.Errorf("%w%s", err, r.lastBackupWith(ctx, missing.topic, older))
	}
	return pl, err
}

// finishPlan runs the planner's scans, and keeps its result.
func (r *restorer) finishPlan(ctx context.Context, pl *planner) error {
	files, err := listChunks(ctx, r.From)
	if err != nil {
		return err
	}
	if err := files.checkAll(pl.plan.partitions); err != nil {
		return err
	}
	for scans := range pl.rounds {
		if err := forEach(ctx, r.env, Workers, scans, r.runScan); err != nil {
			return err
		}
	}
	if r.image, err = pl.finish(); err != nil {
		return err
	}
	if err := dirs.CheckTopicNames(r.FS, r.DataDirs, r.image.TopicNames()); err != nil {
		return err
	}
	r.plan, r.NodeID, r.pinned = pl.plan, pl.NodeID, pl.pinned
	r.result = Restored{Backup: pl.backup, NodeID: pl.NodeID, Brokers: pl.brokers, Notes: pl.notes,
		Accepted: slices.Concat(pl.losses, pl.outOfOrder, pl.expiring)}
	return nil
}

// runScan reads the chunks of a scan.
func (r *restorer) runScan(ctx context.Context, s *scan) error {
	for c, ok := s.next(); ok; c, ok = s.next() {
		batches, err := c.load(ctx, r.From)
		if err != nil {
			return err
		}
		s.add(batches)
	}
	return nil
}

// loadRequested returns the backup to restore.
func (r *restorer) loadRequested(ctx context.Context, names []string) (*Manifest, error) {
	i, err := r.firstCandidate(names)
	if err != nil {
		return nil, err
	}
	for ; ; i++ {
		m, err := Load(ctx, r.From, names[i])
		if isCorruptOrMissing(err) {
			return nil, fmt.Errorf("backup %s can't be restored: %w. Choose another one with --backup", names[i], err)
		}
		if err != nil || i == len(names)-1 || !r.prefersLater(m) {
			return m, err
		}
	}
}

// checkContinuesSpared returns an error if the latest backup has none of the topics of a backup that it spares. Only
// the operator knows which of the two is wanted.
func (r *restorer) checkContinuesSpared(ctx context.Context, latest *Manifest) error {
	var unrelated []string
	for _, losses := range byBackup(latest.Losses) {
		spared, err := Load(ctx, r.From, losses[0].Backup)
		if isCorruptOrMissing(err) { // it can't be restored, so there is nothing to choose
			continue
		}
		if err != nil {
			return err
		}
		if !spared.continuesIn(latest) {
			unrelated = append(unrelated, spared.Name)
		}
	}
	if len(unrelated) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was restored: the latest backup, %s, has none of the topics of backup %s. The cluster "+
		"may have started with empty data directories in between, or was restored from another backup. Choose one with "+
		"--backup", latest.Name, strings.Join(unrelated, " or "))
}

// loadEarlier returns the latest readable backup that was taken at or before Until, or nil if there is none.
func (r *restorer) loadEarlier(ctx context.Context, older []string) (*Manifest, error) {
	for _, name := range slices.Backward(older) {
		m, err := Load(ctx, r.From, name)
		if !isCorruptOrMissing(err) && (err != nil || !m.Time.After(r.Until)) {
			return m, err
		}
	}
	return nil, nil
}

// lastBackupWith returns a sentence to append to an error message. The sentence names the latest of the older backups
// that contains the topic. It returns "" if none does.
func (r *restorer) lastBackupWith(ctx context.Context, topic string, older []string) string {
	for _, name := range slices.Backward(older[max(len(older)-maxSearchedBackups, 0):]) {
		m, err := Load(ctx, r.From, name)
		if err == nil && slices.ContainsFunc(m.Partitions, func(p *partition) bool { return p.Topic == topic }) {
			return ". To use the latest backup that contains it, pass --backup " + name
		}
	}
	return ""
}
