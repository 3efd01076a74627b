package adopt

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage/vfs"
)

// remoteMetadataTopic exists in a Kafka cluster that has tiered storage enabled.
const remoteMetadataTopic = "__remote_log_metadata"

// errTiered means that some records are only in Kafka's remote storage.
var errTiered = errors.New("some records are only in tiered storage, which 'kbroker adopt' cannot read")

// checkTiered rejects a plan that would omit records that are only in tiered storage, unless AcceptLoss is set.
func (r *run) checkTiered() error {
	var remote []string
	for _, t := range r.topics {
		if !t.tiered && (!t.configsUnknown || !r.clusterIsTiered()) {
			continue
		}
		for _, p := range t.partitions {
			if p.from == nil || len(p.sourceFiles.bases) == 0 {
				continue
			}
			// Kafka trims the leader epoch checkpoint to the log start offset. Its first entry therefore shows where the log
			// starts, including the segments in tiered storage.
			start := max(p.from.LogStarts[p.tp], firstEpochOffset(r.o.FS, p.sourceDir()))
			if local := p.sourceFiles.bases[0]; start < local {
				remote = append(remote, fmt.Sprintf("%v offsets %d to %d", p.tp, start, local-1))
			}
		}
	}
	switch {
	case len(remote) == 0:
	case !r.o.AcceptLoss:
		return fmt.Errorf("%w: %s. Start Kafka and migrate with 'kbroker follow', which also copies remote records, "+
			"or pass --accept-loss to import without them", errTiered, joinNames(remote))
	default:
		for _, offsets := range remote {
			r.note("%s are only in tiered storage and are not imported", offsets)
		}
	}
	return nil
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
