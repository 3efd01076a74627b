package adopt

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/storage"
)

// This file finds the records that a recovered broker's retention deletes as soon as it starts. The survivors' configs
// may be outdated, and the lost brokers may have had a longer default, which their metadata doesn't record.

var errExpiresAll = errors.New("retention would delete all records")

// keepExpiringHint tells the operator how to keep such records.
const keepExpiringHint = "To keep them, start it with the former brokers' log.retention.* settings, or import with a " +
	"longer retention in --topic-config"

// recoveredConfig returns a topic's configs on the recovered broker.
func (r *run) recoveredConfig(t *topic) storage.LogConfig {
	img, id := r.ownImage(), r.o.NodeID
	if img.Broker(id) == nil {
		id = r.survivingBroker()
	}
	layers := img.Layers(r.o.Static, id, t.name)
	layers.Topic = t.configs
	return metadata.LogConfig(layers)
}

// noteDefaultConfigs names the cluster-wide defaults that the recovered broker's logs inherit.
func (r *run) noteDefaultConfigs() {
	defaults := r.ownImage().Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})
	var inherited []string
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		if strings.HasPrefix(key, "log.") {
			inherited = append(inherited, key+"="+defaults[key])
		}
	}
	if len(inherited) > 0 {
		r.note("topics inherit these cluster-wide defaults: %s", joinNames(inherited))
	}
}

// noteExpiringTiered warns of the tiered records that expire at once.
func (r *run) noteExpiringTiered() {
	var expiring []string
	for _, t := range r.topics {
		cfg := r.recoveredConfig(t)
		for _, p := range t.partitions {
			remote := r.remoteLog(p)
			if remote.Empty() {
				continue
			}
			if start := tier.RetainedStart(remote, cfg, r.o.Now().UnixMilli()); start > remote.Start {
				expiring = append(expiring, fmt.Sprintf("%v offsets %d to %d", p.tp, remote.Start, start-1))
			}
		}
	}
	if len(expiring) > 0 {
		r.note("retention will delete these records from tiered storage when the broker starts: %s. %s",
			joinNames(expiring), keepExpiringHint)
	}
}

// checkExpiringLocal warns of the untiered records that expire at once. The oldest ones do so after any outage. If a
// whole partition would, and the configs may be outdated, it rejects the plan unless the options accept that.
func (r *run) checkExpiringLocal() error {
	var expiring, emptied []string
	for _, t := range r.topics {
		cfg := r.recoveredConfig(t)
		unlimited := cfg.RetentionMillis < 0 && cfg.RetentionBytes < 0
		if t.registered || !cfg.Delete || unlimited {
			continue
		}
		for _, p := range t.partitions {
			if p.from == nil || r.remoteLog(p) != nil {
				continue
			}
			start, err := r.retainedStart(p, cfg)
			if err != nil && p.survivor.end > p.survivor.start { // examine has reported a log that was never readable
				return fmt.Errorf("checking which records of %v expire: %w", p.tp, err)
			}
			if start <= p.survivor.start {
				continue
			}
			expiring = append(expiring, fmt.Sprintf("%v offsets %d to %d", p.tp, p.survivor.start, start-1))
			if start >= p.survivor.end {
				emptied = append(emptied, p.tp.String())
			}
		}
	}

	if len(emptied) > 0 && r.recoversCluster() && !r.o.AcceptLoss {
		return fmt.Errorf("%w of %s when the broker starts, and its configs may be outdated. Nothing was changed. Import "+
			"with a longer retention in --topic-config, or pass --accept-loss", errExpiresAll, joinNames(emptied))
	}
	if len(expiring) > 0 {
		r.note("retention will delete these records when the broker starts: %s. %s", joinNames(expiring), keepExpiringHint)
	}
	return nil
}

// retainedStart returns the log start offset that retention would leave in the chosen survivor. No file is changed.
func (r *run) retainedStart(p *partition, cfg storage.LogConfig) (int64, error) {
	l, err := r.openSurvivor(p, p.from)
	if err != nil {
		return 0, err
	}
	defer l.Discard()
	l.SetConfig(cfg)
	return l.RetainedStart(r.o.Now().UnixMilli()), nil
}
