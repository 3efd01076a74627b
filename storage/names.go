package storage

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage/vfs"
)

// These are the suffixes of the file names in a partition's directory. Each name begins with a 20-digit base offset.
const (
	suffixLog      = ".log"
	suffixIndex    = ".index"
	suffixTimes    = ".timeindex"
	suffixTxns     = ".txnindex"
	suffixSnapshot = ".snapshot"
	suffixDeleted  = ".deleted" // appended to one of the above: scheduled for removal
	suffixCleaned  = ".cleaned" // appended to one of the above: incomplete compaction output
	suffixSwap     = ".swap"    // appended to one of the above: complete compaction output
	suffixTemp     = vfs.TempSuffix

	leaderEpochFile       = "leader-epoch-checkpoint"
	partitionMetadataFile = "partition.metadata"
	// moveMark is an empty file that marks a future replica as complete.
	moveMark = "move-complete"

	offsetDigits = 20
)

// offsetFile returns the name of the file with that base offset and suffix.
func offsetFile(base int64, suffix string) string {
	var buf [offsetDigits + len(suffixTimes)]byte
	b := buf[:0]
	digits := strconv.AppendInt(make([]byte, 0, offsetDigits), base, 10)
	for range offsetDigits - len(digits) {
		b = append(b, '0')
	}
	b = append(b, digits...)
	return string(append(b, suffix...))
}

// SplitFileName splits a file name into its leading offset and its suffix. The suffix begins with a dot and may be any
// text.
func SplitFileName(name string) (base int64, suffix string, ok bool) {
	if len(name) <= offsetDigits || name[offsetDigits] != '.' {
		return 0, "", false
	}
	base, err := strconv.ParseInt(name[:offsetDigits], 10, 64)
	if err != nil || base < 0 {
		return 0, "", false
	}
	return base, name[offsetDigits:], true
}

// String returns the partition's name as Kafka prints it, which is also the name of its directory.
func (tp TopicPartition) String() string { return tp.Topic + "-" + strconv.Itoa(int(tp.Partition)) }

// ParsePartitionDir parses the name of a partition's directory. Topic names may contain dashes too.
func ParsePartitionDir(name string) (TopicPartition, bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 || i == len(name)-1 {
		return TopicPartition{}, false
	}
	p, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || p < 0 || strconv.FormatInt(p, 10) != name[i+1:] {
		return TopicPartition{}, false
	}
	return TopicPartition{Topic: name[:i], Partition: int32(p)}, true
}

// Compare orders partitions by topic, then by number.
func (tp TopicPartition) Compare(o TopicPartition) int {
	if c := strings.Compare(tp.Topic, o.Topic); c != 0 {
		return c
	}
	return cmp.Compare(tp.Partition, o.Partition)
}
