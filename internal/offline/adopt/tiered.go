package adopt

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/vfs"
)

// remoteMetadataTopic exists in a Kafka cluster that has tiered storage enabled.
const remoteMetadataTopic = "__remote_log_metadata"

// errTiered means that some records are only in the source's tiered storage.
var errTiered = errors.New("some records are only in tiered storage, which this import cannot read")

// checkTiered rejects a plan that would omit records that are only in tiered storage, unless AcceptLoss is set.
func (r *run) checkTiered() error {
	if r.recovery { // the recovered broker takes over the objects
		return nil
	}
	var remote []string
	for _, t := range r.topics {
		for _, p := range t.partitions {
			if from, to := r.onlyTiered(t, p); from < to {
				remote = append(remote, fmt.Sprintf("%v offsets %d to %d", p.tp, from, to-1))
			}
		}
	}
	remedy := "Start Kafka and migrate with 'kbroker follow', which also copies remote records"
	if r.ownImage() != nil {
		remedy = "To keep them, import the whole cluster into a new directory, without --topic, --no-groups and " +
			"--no-transactions"
	} else if r.sources[0].own {
		remedy = "To keep them, also pass the directory that has __cluster_metadata-0 with --from. If that is lost, run " +
			"'kbroker restore --from-tiered-storage'"
	}
	switch {
	case len(remote) == 0:
	case !r.o.AcceptLoss:
		return fmt.Errorf("%w: %s. %s, or pass --accept-loss to import without them", errTiered, joinNames(remote), remedy)
	default:
		for _, offsets := range remote {
			r.note("%s are only in tiered storage and are not imported", offsets)
		}
	}
	return nil
}

// checkTieredConfigs rejects overrides that contradict a topic's tiering. recovered has the configs that a recovery
// would keep without them.
func (r *run) checkTieredConfigs(t *topic, recovered map[string]string) error {
	before := r.image.Layers(r.o.Static, r.o.NodeID, "")
	after := before
	before.Topic, after.Topic = recovered, t.configs
	const key = metadata.RemoteStorageEnable
	if r.recovery && before.Bool(config.Topic, key) != after.Bool(config.Topic, key) {
		return tieringChangeError(t.name)
	}
	if err := metadata.CheckTieredPolicy(after); err != nil && t.configs["cleanup.policy"] != recovered["cleanup.policy"] {
		return fmt.Errorf("topic-config: %s: %w", t.name, err)
	}
	return nil
}

func tieringChangeError(topic string) error {
	return fmt.Errorf("topic-config: %s: %s cannot be changed in a recovery. Change it once the broker is running", topic,
		metadata.RemoteStorageEnable)
}

// onlyTiered returns the range of a partition's offsets that are in tiered storage but not in the source directory.
// Without kbroker's metadata, the evidence is the leader epoch checkpoint. Kafka and kbroker both trim it to the log
// start offset, so its first entry shows where the log starts, including the segments in tiered storage.
func (r *run) onlyTiered(t *topic, p *partition) (from, to int64) {
	remote := r.remoteLog(p)
	switch {
	case r.ownImage() != nil && remote.Empty():
	case r.ownImage() != nil && p.from == nil:
		return remote.Start, remote.End
	case r.ownImage() != nil:
		return remote.Start, p.localStart()
	case p.from == nil:
	case p.from.own && len(epochEntries(r.o.FS, p.sourceDir())) > 0:
		// kbroker's checkpoint of log start offsets is no help, because it has the start of the local log.
		return firstEpochOffset(r.o.FS, p.sourceDir()), p.localStart()
	case t.tiered || (t.configsUnknown && r.clusterIsTiered()):
		return max(p.from.LogStarts[p.tp], firstEpochOffset(r.o.FS, p.sourceDir())), p.localStart()
	}
	return 0, 0
}

// clusterIsTiered reports whether Kafka's directories show that tiered storage is enabled.
func (r *run) clusterIsTiered() bool {
	for _, s := range r.sources {
		for _, p := range s.Partitions {
			if p.TP.Topic == remoteMetadataTopic {
				return true
			}
		}
	}
	return false
}

// firstEpochOffset returns the start offset of the oldest leader epoch of a partition, or 0 if it is unknown.
func firstEpochOffset(fsys vfs.FS, dir string) int64 {
	entries := epochEntries(fsys, dir)
	if len(entries) == 0 {
		return 0
	}
	_, text, _ := strings.Cut(strings.TrimSpace(entries[0]), " ")
	offset, _ := strconv.ParseInt(text, 10, 64)
	return offset
}
