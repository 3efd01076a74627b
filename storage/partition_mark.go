package storage

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Nothing in Kafka's files tells the partitions of a topic apart, so a directory that was restored under another
// partition's name would pass for an intact replica. A replica's directory therefore has an empty file that is named
// after its partition number. The name ends in .tmp for the same reason as the manifest's.
const partitionMarkPrefix = "partition-"

// ErrOtherPartition means that a directory holds the log of another partition than its name says.
var ErrOtherPartition = errors.New("the directory belongs to another partition")

func partitionMark(partition int32) string {
	return partitionMarkPrefix + strconv.Itoa(int(partition)) + suffixTemp
}

func isPartitionMark(name string) bool {
	return strings.HasPrefix(name, partitionMarkPrefix) && strings.HasSuffix(name, suffixTemp)
}

// checkPartitionMarks compares the marks that the directory has with the log's partition, and adds a missing one.
func (l *Log) checkPartitionMarks(found []string) error {
	own := partitionMark(l.tp.Partition)
	for _, name := range found {
		if name != own {
			return fmt.Errorf("%w: it has the file %s", ErrOtherPartition, name)
		}
	}
	if len(found) == 0 {
		_ = l.createEmptyFile(l.dir + "/" + own) // a full disk must not keep the log closed; the next start tries again
	}
	return nil
}
