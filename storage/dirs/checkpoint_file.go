package dirs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// checkpoint identifies one of the offset checkpoint files of a data directory.
type checkpoint int8

const (
	recoveryPoints checkpoint = iota
	logStarts
	highWatermarks
	firstDirty
)

// checkpointFiles holds the name of each checkpoint file.
var checkpointFiles = [...]string{recoveryPoints: RecoveryPointCheckpoint, logStarts: LogStartCheckpoint,
	highWatermarks: HighWatermarkCheckpoint, firstDirty: CleanerCheckpoint}

// offsets is the contents of a checkpoint file: one offset per partition.
type offsets = map[storage.TopicPartition]int64

// checkpoints are the contents of all checkpoint files of a directory.
type checkpoints [len(checkpointFiles)]offsets

const (
	// maxCheckpointFile limits the size of an offset checkpoint file in bytes.
	maxCheckpointFile = 256 << 20
	// maxCheckpointEntries limits the number of entries in an offset checkpoint file.
	maxCheckpointEntries = 4 << 20
)

// readOffsets reads an offset checkpoint file. A missing file has no entries.
func readOffsets(fsys vfs.FS, path string) (offsets, error) {
	b, err := vfs.ReadFile(fsys, path, maxCheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return offsets{}, nil
	}
	if err != nil {
		return nil, err
	}
	return parseOffsets(b)
}

// ParseOffsetCheckpoint parses an offset checkpoint file. An empty file, which Kafka may leave, has no entries.
func ParseOffsetCheckpoint(b []byte) (map[storage.TopicPartition]int64, error) {
	if len(bytes.TrimSpace(b)) == 0 {
		return offsets{}, nil
	}
	return parseOffsets(b)
}

func parseOffsets(b []byte) (offsets, error) {
	lines, err := storage.CheckpointLines(b, maxCheckpointEntries)
	if err != nil {
		return nil, err
	}
	m := make(offsets, len(lines))
	var topic string // shared by consecutive lines
	for _, line := range lines {
		fields := strings.Split(string(line), " ")
		if len(fields) != 3 {
			return nil, fmt.Errorf("%w: line %q is not a topic, a partition and an offset", storage.ErrBadCheckpoint, line)
		}
		p, err1 := strconv.ParseInt(fields[1], 10, 32)
		offset, err2 := strconv.ParseInt(fields[2], 10, 64)
		if err1 != nil || err2 != nil || p < 0 || offset < 0 {
			return nil, fmt.Errorf("%w: line %q is not a topic, a partition and an offset", storage.ErrBadCheckpoint, line)
		}
		if topic != fields[0] {
			topic = fields[0]
		}
		m[storage.TopicPartition{Topic: topic, Partition: int32(p)}] = offset
	}
	return m, nil
}

// writeOffsets replaces an offset checkpoint file, durably.
func writeOffsets(fsys vfs.FS, dir, name string, m offsets) error {
	if err := vfs.WriteFile(fsys, dir+"/"+name, appendOffsets(nil, m), true); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// appendOffsets appends the contents of a checkpoint file.
func appendOffsets(b []byte, m offsets) []byte {
	keys := slices.SortedFunc(maps.Keys(m), storage.TopicPartition.Compare)
	b = fmt.Appendf(b, "0\n%d\n", len(keys))
	for _, tp := range keys {
		b = append(append(b, tp.Topic...), ' ')
		b = append(strconv.AppendInt(b, int64(tp.Partition), 10), ' ')
		b = append(strconv.AppendInt(b, m[tp], 10), '\n')
	}
	return b
}
