package journal

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// maxLinePartitions is the maximum number of partitions whose offsets are listed in one line.
const maxLinePartitions = 4

// offsetsOf describes the offsets of a Fetch or ListOffsets response, and returns "" for others. req may be nil.
func offsetsOf(req, resp message.Message, names TopicNames) string {
	var all []string
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		asked, _ := req.(*kmsg.FetchRequest)
		all = fetchedOffsets(cmp.Or(asked, new(kmsg.FetchRequest)), resp, names)
	case *kmsg.ListOffsetsResponse:
		asked, _ := req.(*kmsg.ListOffsetsRequest)
		all = listedOffsets(cmp.Or(asked, new(kmsg.ListOffsetsRequest)), resp)
	}
	if more := len(all) - maxLinePartitions; more > 0 {
		all = append(all[:maxLinePartitions], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(all, "; ")
}

// partition identifies a partition in a request or response.
type partition struct {
	topic string
	id    [16]byte
	index int32
}

// fetchedOffsets describes the partitions that have records or an error. A request in a fetch session omits the offsets
// that haven't changed, and the journal has only the size of large records.
func fetchedOffsets(req *kmsg.FetchRequest, resp *kmsg.FetchResponse, names TopicNames) (all []string) {
	positions := map[partition]int64{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			positions[partition{t.Topic, t.TopicID, p.Partition}] = p.FetchOffset
		}
	}

	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if wire.RecordBytes(p.RecordBatches) == 0 && p.ErrorCode == 0 {
				continue
			}
			line := fmt.Sprintf("%s-%d", cmp.Or(t.Topic, names(t.TopicID)), p.Partition)
			if from, known := positions[partition{t.Topic, t.TopicID, p.Partition}]; known {
				line += fmt.Sprint(" from ", from)
			}
			if first, last, known := message.OffsetRange(p.RecordBatches); known {
				line += fmt.Sprintf(" got %d-%d", first, last)
			} else if p.ErrorCode == 0 {
				line += fmt.Sprintf(" got %d bytes", wire.RecordBytes(p.RecordBatches))
			}
			if p.ErrorCode == 0 {
				line += fmt.Sprint(", end ", p.HighWatermark)
			}
			all = append(all, line)
		}
	}
	return all
}

// listedOffsets describes what was asked for in each partition, and the result.
func listedOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) (all []string) {
	asked := map[partition]string{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			asked[partition{topic: t.Topic, index: p.Partition}] = timestampName(p.Timestamp)
		}
	}

	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				continue
			}
			offset := p.Offset
			if len(p.OldStyleOffsets) > 0 { // version 0
				offset = p.OldStyleOffsets[0]
			}
			result := "none"
			if offset >= 0 {
				result = fmt.Sprint(offset)
			}
			what := cmp.Or(asked[partition{topic: t.Topic, index: p.Partition}], "offset")
			all = append(all, fmt.Sprintf("%s-%d %s is %s", t.Topic, p.Partition, what, result))
		}
	}
	return all
}

func timestampName(timestamp int64) string {
	switch timestamp {
	case offsetspec.Latest:
		return "latest"
	case offsetspec.Earliest:
		return "earliest"
	}
	return fmt.Sprint("offset for timestamp ", timestamp)
}
