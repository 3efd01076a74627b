package hosting

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// openLog implements replica.Host.Open.
func (r *Replicas) openLog(p *replica.Partition) (*storage.Log, error) {
	img, tp := r.cfg.Latest(), p.Name()
	info := img.Partition(tp.Topic, tp.Partition)
	if r.awaitsDir(tp, info) {
		return nil, replica.ErrDirMissing
	}

	layers := r.layers(img, tp.Topic)
	opening := dirs.Opening{New: p.IsNew, Canceled: p.Stopped, OnlyReplica: info != nil && len(info.Replicas) == 1}
	l, err := r.cfg.Manager.OpenAs(tp, p.TopicID(), logConfig(img, tp.Topic, layers), opening)
	if err != nil {
		return nil, err
	}
	l.SetProducerExpiry(metadata.ProducerExpiryMillis(layers))
	l.Integrity().SetLosses(img.LogLosses(p.TopicID(), tp.Partition))
	return l, nil
}

// openFailed implements replica.Host.OnOpenFailure.
func (r *Replicas) openFailed(p *replica.Partition, err error) {
	if errors.Is(err, dirs.ErrDirOffline) {
		return // the failure was already logged once for the whole directory
	}
	r.log.Error("cannot open log; the partition is offline until the broker is restarted", "partition", p.Name().String(),
		"error", err)
}

// keepTruncated implements replica.Host.KeepTruncated. If there is no space for the copy, the follower truncates
// anyway: the leader's log replaces these records, and the partition would otherwise stay under-replicated.
func (r *Replicas) keepTruncated(l *storage.Log, from int64) {
	dir, err := r.cfg.Manager.KeepTruncated(l, from)
	if err != nil {
		r.log.Error("truncating possibly committed records to match the leader; cannot keep a copy", "partition",
			l.Partition().String(), "from", from, "error", err)
		return
	}
	r.log.Warn("truncating possibly committed records to match the leader; a copy is kept for seven days",
		"partition", l.Partition().String(), "from", from, "dir", dir)
}

// keepOutdated implements replica.Host.KeepOutdated. Nothing is known to be lost, so the copy is only a precaution.
func (r *Replicas) keepOutdated(l *storage.Log) {
	dir, err := r.cfg.Manager.KeepTruncated(l, l.LogStartOffset())
	r.logPrecaution(l, dir, err)
}

// keepMirrored implements replica.Host.KeepMirrored.
func (r *Replicas) keepMirrored(l *storage.Log) {
	dir, err := r.cfg.Manager.KeepMirrored(l)
	r.logPrecaution(l, dir, err)
}

func (r *Replicas) logPrecaution(l *storage.Log, dir string, err error) {
	if err != nil {
		r.log.Warn("cannot keep a copy of an outdated log", "partition", l.Partition().String(), "error", err)
		return
	}
	r.log.Info("keeping a copy of an outdated log for seven days", "partition", l.Partition().String(), "dir", dir)
}
