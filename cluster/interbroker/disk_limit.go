package interbroker

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// diskLimitTag identifies a tagged field that kbroker adds to DescribeLogDirs responses, which have no field for a disk
// budget. Other clients skip unknown tags, and the number is far above those that Kafka assigns.
const diskLimitTag = 19_644

// SetDiskLimit adds to a response the total log size that the broker's disk budget allows. It adds nothing for 0.
func SetDiskLimit(resp *kmsg.DescribeLogDirsResponse, bytes int64) {
	if bytes > 0 {
		resp.UnknownTags.Set(diskLimitTag, binary.BigEndian.AppendUint64(nil, uint64(bytes)))
	}
}

// DiskLimit returns the value that SetDiskLimit has added to a response, or 0.
func DiskLimit(resp *kmsg.DescribeLogDirsResponse) (bytes int64) {
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == diskLimitTag && len(value) == 8 {
			bytes = int64(binary.BigEndian.Uint64(value))
		}
	})
	return bytes
}
