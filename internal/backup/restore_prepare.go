package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxSearchedBackups limits how many backups are searched for a topic that the chosen one doesn't have.
const maxSearchedBackups = 100

// prepare chooses the backup, plans what is written, and compares that with the request.
func (r *restorer) prepare(ctx context.Context) error {
	names, err := Names(ctx, r.From)
	if err != nil {
		return err
	}
	m, err := r.chooseBackup(ctx, names)
	if err != nil {
		return err
	}
	r.result.Backup = m
	older := names[:slices.Index(names, m.Name)]
	if r.source, err = metadata.DecodeSnapshot(m.Metadata); err != nil {
		return fmt.Errorf("its metadata is %w: %w", errCorrupt, err)
	}
	if err := r.chooseBrokers(m); err != nil {
		return err
	}
	partitions, err := r.chooseTopics(ctx, m, older)
	if err != nil {
		return err
	}
	files, err := listChunks(ctx, r.From)
	if err != nil {
		return err
	}
	if err := files.checkAll(partitions); err != nil {
		return err
	}
	splits := splitPoints{}
	r.plan, err = newPlan(ctx, r.From, r.env, partitions, m.Time.UnixMilli(), func(d kmsg.TxnMetadataValue) {
		splits.add(d, r.Until.UnixMilli())
	})
	if err != nil {
		return err
	}
	losses := (&Manifest{Partitions: partitions}).Missing()
	if !r.Until.IsZero() {
		more, err := r.rewind(ctx, older, splits)
		if err != nil {
			return err
		}
		losses = append(losses, more...)
	}
	if err := r.compare(ctx, losses); err != nil {
		return err
	}
	r.noteExpiringOffsets()
	r.image, err = r.restoredImage()
	return err
}

func (r *restorer) chooseBackup(ctx context.Context, names []string) (m *Manifest, err error) {
	i := len(names) - 1
	switch {
	case r.Name != "" || len(names) == 0:
		if i, err = indexOf(names, r.Name); err != nil {
			return nil, err
		}
	case !r.Until.IsZero():
		after, _ := slices.BinarySearch(names, nameAfter("", r.Until))
		i = min(i, after)
	}
	for ; ; i++ {
		if m, err = Load(ctx, r.From, names[i]); isDamage(err) {
			return nil, fmt.Errorf("backup %s can't be restored: %w. Choose another one with --backup", names[i], err)
		}
		// A name can be later than its backup, after a clock was set back.
		if err != nil || r.Name != "" || i == len(names)-1 || !m.Time.Before(r.Until.Truncate(time.Millisecond)) {
			return m, err
		}
	}
}

func (r *restorer) chooseBrokers(m *Manifest) error {
	switch {
	case r.Alone || len(m.Brokers) == 1:
		if r.NodeID < 0 {
			r.NodeID = m.Brokers[0]
		}
		r.result.Brokers = []int32{r.NodeID}
	case slices.Contains(m.Brokers, r.NodeID):
		r.result.Brokers = m.Brokers
	default:
		return fmt.Errorf("the backup is of a cluster with the brokers %v. Restore each of them with its --node-id, or "+
			"pass --alone for one broker with all partitions", m.Brokers)
	}
	r.result.NodeID = r.NodeID
	return nil
}

func (r *restorer) wantsTopic(name string) bool {
	return len(r.Topics) == 0 || slices.Contains(r.Topics, name) || metadata.IsInternalTopic(name) ||
		name == r.SchemasTopic
}

// chooseTopics sets omitted, and returns the partitions to restore.
func (r *restorer) chooseTopics(ctx context.Context, m *Manifest, older []string) ([]*partition, error) {
	for _, topic := range r.Topics {
		if r.source.Topic(topic) == nil {
			return nil, fmt.Errorf("backup %s has no topic %q%s", m.Name, topic, r.whereIs(ctx, topic, older))
		}
	}
	var partitions []*partition
	r.omitted = map[string]bool{}
	for _, p := range m.Partitions {
		if r.wantsTopic(p.Topic) {
			partitions = append(partitions, p)
		} else {
			r.omitted[p.Topic] = true
		}
	}
	return partitions, nil
}

// whereIs returns the end of an error message that names the latest of the older backups that has a topic.
func (r *restorer) whereIs(ctx context.Context, topic string, older []string) string {
	for _, name := range slices.Backward(older[max(len(older)-maxSearchedBackups, 0):]) {
		m, err := Load(ctx, r.From, name)
		if err == nil && slices.ContainsFunc(m.Partitions, func(p *partition) bool { return p.Topic == topic }) {
			return ". The latest that has it is --backup " + name
		}
	}
	return ""
}

// rewind changes the plan to restore the time Until. It returns what is missing of that time.
func (r *restorer) rewind(ctx context.Context, older []string, splits splitPoints) (losses []string, err error) {
	m := r.result.Backup
	switch until := r.Until.Truncate(time.Millisecond); {
	case until.After(m.Time):
		return []string{fmt.Sprintf("backup %s ends at %s, so everything written from then until %s is missing", m.Name,
			m.Time.Format(time.RFC3339Nano), until.UTC().Format(time.RFC3339Nano))}, nil
	case until.Equal(m.Time):
		return nil, nil
	}
	h := &history{plan: r.plan, until: r.Until.UnixMilli(), splitPoints: splits, retentionMillis: r.retentionMillis}
	earlier, err := r.backupBefore(ctx, older)
	if err != nil {
		return nil, err
	}
	if earlier != nil {
		h.earlier, losses = earlier.byPartition(), r.deletedTopics(earlier)
		// After a restore in between, the same offsets can have other records.
		if img, err := metadata.DecodeSnapshot(earlier.Metadata); err != nil || img.Formation() != r.source.Formation() {
			h.earlier = nil
			losses = append(losses, fmt.Sprintf("the cluster was restored after backup %s. If that was after the time, "+
				"the records are those of the restored cluster", earlier.Name))
		}
	}
	if err := h.rewind(ctx); err != nil {
		return nil, err
	}
	var joined []string
	for _, p := range r.plan.partitions {
		if r.plan.joins[p.TopicPartition()] != nil {
			joined = append(joined, p.Topic)
		}
	}
	if len(joined) > 0 {
		r.note("Records that were deleted or compacted later come from backup %s: %s.", earlier.Name,
			text.Some(slices.Compact(joined), 10))
	}
	return append(losses, h.losses...), nil
}

// backupBefore returns the latest readable backup up to the time Until, or nil.
func (r *restorer) backupBefore(ctx context.Context, older []string) (*Manifest, error) {
	for _, name := range slices.Backward(older) {
		m, err := Load(ctx, r.From, name)
		if !isDamage(err) && (err != nil || !m.Time.After(r.Until)) {
			return m, err
		}
	}
	return nil, nil
}

// deletedTopics describes the requested topics that an earlier backup has, but the chosen one doesn't.
func (r *restorer) deletedTopics(earlier *Manifest) (losses []string) {
	remaining := r.result.Backup.byPartition()
	for _, p := range earlier.Partitions {
		if p.Partition == 0 && remaining[p.PartitionID] == nil && r.wantsTopic(p.Topic) {
			losses = append(losses, fmt.Sprintf("%[1]s: the topic was deleted before the backup, and may have existed at "+
				"that time; --backup %[2]s --only-topic %[1]s restores it", p.Topic, earlier.Name))
		}
	}
	return losses
}

// compare returns a *LossError unless the options accept all differences from the request.
func (r *restorer) compare(ctx context.Context, losses []string) error {
	var expiring []string
	if r.Expired != KeepExpired {
		var err error
		if expiring, err = r.expiring(ctx); err != nil {
			return err
		}
	}
	var rejected, remedies []string
	if len(losses) > 0 && !r.AcceptLoss {
		rejected = losses
		remedies = append(remedies, "records are missing from the backups. Pass --accept-loss to restore the rest")
	}
	if len(expiring) > 0 && r.Expired == RejectExpired {
		rejected = slices.Concat(rejected, expiring)
		remedies = append(remedies, "retention would delete restored records as soon as the broker starts. Pass "+
			"--keep-expired to disable retention for the restored topics, or --drop-expired to let it delete them")
	}
	if len(rejected) > 0 {
		return &LossError{Differences: rejected, Summary: "nothing was restored: " + strings.Join(remedies, ". Also, ")}
	}
	r.result.Accepted = slices.Concat(losses, expiring)
	return nil
}
