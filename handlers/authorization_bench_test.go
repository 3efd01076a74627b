package handlers

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/acl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkAuthorization measures how much processor time an authorizer with 10,000 ACLs adds to a produce and to a
// fetch of one partition. It sends a few hundred requests without it, then as many with it, and so on, so that load on
// the machine affects both equally. It compares the medians. The client's time counts, too.
func BenchmarkAuthorization(b *testing.B) {
	k := startAdmin(b, "log.retention.bytes", "67108864", "log.segment.bytes", "16777216",
		"log.retention.check.interval.ms", "100")
	k.create(1, "team-7-orders")
	authorizer := acl.New(acl.Config{})
	k.node.Subscribe(authorizer.ApplyDelta)
	op := metadata.CreateACLs{}
	for i := range 10_000 {
		a := metadata.ACL{
			ACLPattern: metadata.ACLPattern{ResourceType: int8(kmsg.ACLResourceTypeTopic),
				PatternType: metadata.ACLPatternPrefixed, Name: fmt.Sprintf("team-%d-", i)},
			ACLEntry: metadata.ACLEntry{Principal: fmt.Sprint("User:", i), Host: "*",
				Operation: int8(kmsg.ACLOperationAll), Permission: metadata.ACLAllow},
		}
		if i == 7 {
			a.Principal = "User:ANONYMOUS"
		}
		op.ACLs = append(op.ACLs, a)
	}
	if _, err := k.node.Do(b.Context(), op); err != nil {
		b.Fatal(err)
	}
	produce := produceOf("team-7-orders", values(make([]byte, 950)))
	fetch := fetchOf(1000, fetchTopicOf("team-7-orders", 0, 0))
	produce.SetVersion(9)
	fetch.SetVersion(12)
	fetch.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 10
	for _, req := range []kmsg.Request{produce, fetch} {
		frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 7)
		buf := make([]byte, 1<<15)
		if err := k.conn.SetDeadline(time.Time{}); err != nil { // requests before this one have set it
			b.Fatal(err)
		}
		b.Run(kmsg.NameForKey(req.Key()), func(b *testing.B) {
			var took [2][]int64 // for each block of requests without and with the authorizer
			sent, with, began := 0, 0, int64(0)
			for b.Loop() {
				if sent%256 == 0 {
					with = sent / 256 % 2
					k.h.Authorizer = nil
					if with == 1 {
						k.h.Authorizer = authorizer
					}
					began = testkit.CPUTime(b).Nanoseconds()
				}
				exchange(b, k.conn, frame, buf)
				if sent++; sent%256 == 0 {
					took[with] = append(took[with], testkit.CPUTime(b).Nanoseconds()-began)
				}
			}
			if len(took[1]) > 0 {
				slices.Sort(took[0])
				slices.Sort(took[1])
				without, with := took[0][len(took[0])/2], took[1][len(took[1])/2]
				b.ReportMetric(float64(without)/256, "cpu-ns/op")
				b.ReportMetric(100*float64(with-without)/float64(without), "%more")
			}
		})
	}
}
