package storage

import (
	"errors"
	"fmt"
	"strings"
)

// Nothing in Kafka's files tells the partitions of a topic apart, and only partition.metadata tells a topic from an
// earlier one with its name. A directory that was restored under the wrong name would pass for an intact replica. A
// replica's directory therefore has an empty file that is named after its partition number and topic ID. The name ends
// in .tmp for the same reason as the manifest's.
const partitionMarkPrefix = "partition-"

// ErrOtherPartition means that a directory holds the log of another partition than its name says.
var ErrOtherPartition = errors.New("the directory belongs to another partition")

func isPartitionMark(name string) bool {
	return strings.HasPrefix(name, partitionMarkPrefix) && strings.HasSuffix(name, suffixTemp)
}

// checkPartitionMarks compares the marks that the directory has with the log's partition. It returns the
// name of the log's own mark if that is missing. stored is the topic ID in partition.metadata, which takes precedence,
// or zero.
func (op *opener) checkPartitionMarks(found []string, stored TopicID) (missing string, err error) {
	l := op.log
	otherTopic := stored != (TopicID{}) && stored != l.id
	if l.id == (TopicID{}) || otherTopic {
		return "", nil // checkTopicID rejects another topic's directory
	}
	number := fmt.Sprintf("%s%d.", partitionMarkPrefix, l.tp.Partition)
	own, marked := fmt.Sprintf("%s%x%s", number, l.id, suffixTemp), false
	for _, name := range found {
		otherID := name != own && stored != l.id
		if !strings.HasPrefix(name, number) || otherID {
			return "", fmt.Errorf("%w: it has the file %s", ErrOtherPartition, name)
		}
		marked = marked || name == own
	}
	if marked {
		return "", nil
	}
	return own, nil
}
