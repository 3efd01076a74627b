//go:build linux

package program

import (
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The broker survives a full disk. All acknowledged records are there, refused ones aren't, and no topic can be
// created. After records are deleted, the same process accepts writes again. After a kill -9, all acknowledged records
// are there.
func TestFullDisk_PROD_34_LOG_02_is_survived_without_a_restart(t *testing.T) {
	t.Parallel()
	for _, durability := range []string{"os", "fsync"} {
		t.Run(durability, func(t *testing.T) {
			dir := proc.SmallDisk(t, 24)
			args := []string{"--data-dir", dir, "--durability", durability, "--topic", "big:1", "--topic", "other:1", "--set",
				"log.segment.bytes=2097152"}
			p := start(t, args...)
			c := dial(t, p.addrs[0])
			produce := func(topic string, size int) int16 {
				return errorOf(c.ask(produceOf(topic, -1, make([]byte, size))))
			}
			acked := 0
			for _, size := range []int{900 << 10, 60 << 10, 1 << 10} {
				code := int16(0)
				for tries := 0; tries < 2000; tries++ {
					if code = produce("big", size); code != 0 {
						break
					}
					acked++
				}
				if code != kerr.KafkaStorageError.Code {
					t.Fatalf("after %d records of up to %d bytes error %d", acked, size, code)
				}
			}
			p.log.await(t, "out of disk space")
			readAll := func(p *process, topic string, from int64) int {
				cl := client(t, p.addrs[0],
					kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
				end := testkit.Offsets(t, kadm.NewClient(cl).ListEndOffsets, topic)
				records, troubles := testkit.ReadUpTo(t, patience, cl, end)
				testkit.Check(t, troubles)
				return len(records)
			}
			if n := readAll(p, "big", 0); n != acked {
				t.Fatalf("%d records can be read, %d were acknowledged", n, acked)
			}
			admin := kadm.NewClient(client(t, p.addrs[0]))
			if _, err := admin.CreateTopic(within(t), 1, 1, nil, "new"); err == nil {
				t.Error("a topic was made on a full disk")
			}
			if topics, err := admin.ListTopics(within(t)); err != nil || topics.Has("new") || !topics.Has("big") {
				t.Errorf("topics %v: %v", topics.Names(), err)
			}
			// Deleting records works on a full disk, and makes room.
			offsets := kadm.Offsets{}
			offsets.AddOffset("big", 0, int64(acked), -1)
			deleted, err := admin.DeleteRecords(within(t), offsets)
			if low, _ := deleted.Lookup("big", 0); err != nil || low.Err != nil || low.LowWatermark != int64(acked) {
				t.Fatalf("deleting records: %+v, %v", low, err)
			}
			testkit.Await(t, patience, "free space after records were deleted", func() bool {
				code := produce("other", 500<<10)
				if code != 0 && code != kerr.KafkaStorageError.Code {
					t.Fatalf("after records were deleted: error %d", code)
				}
				return code == 0
			})
			if _, err := admin.CreateTopic(within(t), 1, 1, nil, "new"); err != nil {
				t.Errorf("a topic, with room: %v", err)
			}
			if code := produce("big", 100); code != 0 {
				t.Fatalf("error %d", code)
			}
			p.log.await(t, "disk space is available again")
			p.end(t, syscall.SIGKILL)

			p = start(t, args...)
			if n := readAll(p, "big", int64(acked)); n != 1 {
				t.Fatalf("after a kill there are %d records from %d on", n, acked)
			}
			if n := readAll(p, "other", 0); n != 1 {
				t.Fatalf("after a kill there are %d records", n)
			}
			p.end(t, syscall.SIGTERM)
		})
	}
}
