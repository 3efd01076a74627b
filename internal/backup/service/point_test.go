package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const transactions, offsets = metadata.TransactionStateTopic, metadata.ConsumerOffsetsTopic

func testImage(t *testing.T, more ...metadata.Record) *metadata.Image {
	var records []metadata.Record
	for i, name := range []string{transactions, offsets, metadata.ShareGroupStateTopic, "a", "b"} {
		records = append(records, metadatatest.TopicRecords(name, i+1, 1)...)
	}
	return metadatatest.Image(t, 1, append(records, more...)...)
}

// readEnds executes a step that reads. It calls end for each partition.
func readEnds(s *pointSearch, end func(topic string) int64) (extents []Extent) {
	if s.step > rereadTransactions {
		return nil
	}
	partitions := slices.Clone(s.partitions[s.step][1])
	slices.SortFunc(partitions, func(a, b PartitionID) int { return strings.Compare(a.Topic, b.Topic) })
	for _, id := range partitions {
		extents = append(extents, Extent{PartitionID: id, End: end(id.Topic)})
	}
	return extents
}

func describe(extents []Extent) (s string) {
	for _, e := range extents {
		s += fmt.Sprintf(" %v=%d%s", e.PartitionID, e.End, strings.Repeat("?", min(len(e.Unavailable), 1)))
	}
	return s
}

// The commands are "search [offline] [skip-unavailable]", "step N", "append TOPIC" and "wait MILLISECONDS".
func TestPointScenarios(t *testing.T) {
	names := []string{"read", "read", "read", "reread", "hold", "back off", "found", "gave up"}
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		var s *pointSearch
		ends, now := map[string]int64{}, time.Unix(1000, 0)
		return func(line string) (events []string) {
			switch c := scenario.Parse(t, line); c.Verb {
			case "search":
				var more []metadata.Record
				if c.Has("offline") {
					more = append(more, metadata.PartitionRecord{TopicID: metadatatest.ID(5),
						PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, Leader: -1}})
				}
				var err error
				if s, err = newPointSearch(testImage(t, more...), PointRequest{c.Has("skip-unavailable")}); err != nil {
					return []string{err.Error()}
				}
			case "append":
				ends[c.Words[0]]++
			case "wait":
				now = now.Add(time.Duration(c.Number(0)) * time.Millisecond)
			case "step":
				for range c.Number(0) {
					extents := readEnds(s, func(topic string) int64 { return ends[topic] })
					if s.step == found {
						extents = s.result()
					}
					events = append(events, names[s.step]+describe(extents))
					s.advance(extents, now)
				}
			}
			return events
		}
	})
}

// A consume-transform-produce loop runs, one append at a time, between the reads of a search.
func TestAFoundPointIsConsistent(t *testing.T) {
	cycle := []string{"a", "b", offsets, transactions, "a", "b", transactions} // records, offset, decision, markers, end
	random, img, points := rand.New(rand.NewPCG(testkit.Seed(t), 0)), testImage(t), 0
	for range 2000 {
		ends, appended, now := map[string]int64{}, 0, time.Unix(1000, 0)
		s := testkit.Must(newPointSearch(img, PointRequest{}))
		for s.step < found {
			now = now.Add(50 * time.Millisecond)
			s.advance(readEnds(s, func(topic string) int64 {
				for range random.IntN(5) / 2 * random.IntN(3) {
					ends[cycle[appended%len(cycle)]]++
					appended++
				}
				return ends[topic]
			}), now)
		}
		if s.step == gaveUp {
			continue
		}
		points++
		point := map[string]int64{}
		for _, e := range s.result() {
			point[e.Topic] = e.End
		}
		decided := (point[transactions] + 1) / 2
		for _, topic := range []string{"a", "b"} {
			records, markers := (point[topic]+1)/2, point[topic]/2
			if records < decided || markers > decided || point[offsets] > records {
				t.Fatalf("inconsistent point %v", point)
			}
		}
	}
	if points < 1000 {
		t.Fatalf("only %d searches found a point", points)
	}
}
