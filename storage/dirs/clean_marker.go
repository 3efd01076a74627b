package dirs

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage"
)

// The clean shutdown marker starts with Kafka's JSON object. If there are logs with records, it continues with a line
// that has the CRC-32 of the rest, and a line "TOPIC-PARTITION OFFSET" with the start offset of each log.
//
// A log start offset that is too high deletes records on all replicas once its broker leads. The checkpoint file has no
// checksum, and omits the offsets that the name of the first segment implies, so it can't reveal that. The list is in
// the marker because every version removes that file at startup, and so the list is never outdated.
const (
	kafkaCleanMarker    = `{"version":0,"brokerEpoch":-1}`
	maxCleanMarkerBytes = 128 << 20
)

func encodeCleanMarker(starts offsets) []byte {
	if len(starts) == 0 {
		return []byte(kafkaCleanMarker)
	}
	var lines []string
	for tp, start := range starts {
		lines = append(lines, fmt.Sprintf("%s %d\n", tp, start))
	}
	slices.Sort(lines)
	list := strings.Join(lines, "")
	return fmt.Appendf(nil, "%s\n%08x\n%s", kafkaCleanMarker, crc32.ChecksumIEEE([]byte(list)), list)
}

// decodeCleanMarker returns the log start offsets in a marker. There are none if the list is missing or corrupt.
func decodeCleanMarker(marker []byte) offsets {
	parts := strings.SplitN(string(marker), "\n", 3)
	if len(parts) < 3 || parts[1] != fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(parts[2]))) {
		return nil
	}
	starts := offsets{}
	for line := range strings.Lines(parts[2]) {
		name, number, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		tp, ok := storage.ParsePartitionDir(name)
		start, err := strconv.ParseInt(number, 10, 64)
		if !ok || err != nil {
			return nil
		}
		starts[tp] = start
	}
	return starts
}

// startsForMarker returns the start offsets of a directory's logs. Those that weren't opened keep the offset from the
// previous marker. The caller holds mu.
func (m *Manager) startsForMarker(d *dataDir) offsets {
	starts := offsets{}
	maps.Copy(starts, d.startsAtShutdown)
	maps.DeleteFunc(starts, func(tp storage.TopicPartition, _ int64) bool {
		_, stored := d.stored[tp]
		return !stored
	})
	for _, l := range m.openLogs(d) {
		delete(starts, l.Partition())
		if l.HasDir() && l.LogEndOffset() > 0 {
			starts[l.Partition()] = l.LogStartOffset()
		}
	}
	return starts
}
