package kbrokertest_test

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestRecords_only_the_result_counts_toward_the_size_limit(t *testing.T) {
	const partitions, each = 100, 1000
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", partitions), kbrokertest.Flag("http", "127.0.0.1:0"))
	value, now := make([]byte, 530), time.Now()
	for p := range int32(partitions) {
		// Each partition is older than the one before, so it displaces all that was found.
		r := kbrokertest.NewRecord{Partition: &p, Value: value, Timestamp: now.Add(-time.Duration(p) * time.Second)}
		b.Produce(t, "orders", slices.Repeat([]kbrokertest.NewRecord{r}, each)...)
	}
	for _, query := range []string{"", "?count=1000"} {
		var found []kbrokertest.Record
		expect.RequireEqual(t, "status", callJSON(t, b, "GET", "/topics/orders/records"+query, &found), http.StatusOK)
		expect.RequireEqual(t, "records", len(found), each)
		expect.Equal(t, "partition of the last record", found[each-1].Partition, partitions-1)
	}
}

func TestRecords_a_result_beyond_the_size_limit_is_rejected(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2), kbrokertest.Flag("http", "127.0.0.1:0"))
	large := kbrokertest.NewRecord{Partition: new(int32(0)), Value: make([]byte, 1_000_000)}
	b.Produce(t, "orders", slices.Repeat([]kbrokertest.NewRecord{large}, 34)...)
	small := kbrokertest.NewRecord{Partition: new(int32(1)), Timestamp: time.Now().Add(-time.Hour)}
	b.Produce(t, "orders", slices.Repeat([]kbrokertest.NewRecord{small}, 40)...)
	for query, want := range map[string]int{"": http.StatusRequestEntityTooLarge, "?limit=41": http.StatusOK} {
		expect.Equal(t, "status of records"+query, callJSON(t, b, "GET", "/topics/orders/records"+query, new(any)), want)
	}
}

func TestRecords_a_limit_returns_the_start_of_the_merged_partitions(t *testing.T) {
	const partitions, total = 4, 60
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", partitions), kbrokertest.Flag("http", "127.0.0.1:0"))
	random, start := rand.New(rand.NewPCG(testkit.Seed(t), 0)), time.Now().Add(-time.Hour)
	var unmerged [][]kbrokertest.NewRecord
	for p := range int32(partitions) {
		var records []kbrokertest.NewRecord
		for i := range total / partitions {
			records = append(records, kbrokertest.NewRecord{Partition: &p, Value: []byte{byte(p), byte(i)},
				Timestamp: start.Add(time.Duration(i+random.IntN(5)) * time.Second)})
		}
		b.Produce(t, "orders", records...)
		unmerged = append(unmerged, records)
	}

	var want [][]byte
	for limit := 1; limit <= total; limit++ {
		slices.SortFunc(unmerged, func(a, b []kbrokertest.NewRecord) int {
			return cmp.Or(a[0].Timestamp.Compare(b[0].Timestamp), cmp.Compare(*a[0].Partition, *b[0].Partition))
		})
		want = append(want, unmerged[0][0].Value)
		if unmerged[0] = unmerged[0][1:]; len(unmerged[0]) == 0 {
			unmerged = unmerged[1:]
		}

		var found []kbrokertest.Record
		callJSON(t, b, "GET", "/topics/orders/records?limit="+strconv.Itoa(limit), &found)
		var got [][]byte
		for _, r := range found {
			got = append(got, r.Value)
		}
		expect.RequireEqual(t, "values with limit "+strconv.Itoa(limit), got, want)
	}
}
