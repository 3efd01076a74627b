package console_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A download reads each partition in one scan, so it reuses no response.
func TestSearch_finds_the_records_and_outcomes_that_a_download_has(t *testing.T) {
	type found struct {
		Partition, Offset int
		Transaction       string
	}
	sorted := func(all []found) []found {
		slices.SortFunc(all, func(a, b found) int { return (a.Partition-b.Partition)<<20 + a.Offset - b.Offset })
		return all
	}
	for seed := range uint64(4) {
		withConsole(t, "orders:2", func(f *fixture) {
			rng := rand.New(rand.NewPCG(seed, 0))
			some := func() (records []*kgo.Record) {
				for range 1 + rng.IntN(1<<rng.IntN(10)) {
					value := fmt.Sprintf("<%d>%s", rng.IntN(10), strings.Repeat("-", 300))
					records = append(records, &kgo.Record{Topic: "orders", Partition: rng.Int32N(2), Value: []byte(value)})
				}
				return records
			}
			transactional := f.newClient(kgo.TransactionalID("checkout"))
			for range 15 {
				testkit.Check(f.t, transactional.BeginTransaction())
				for range 3 {
					testkit.Produce(f.t, []*kgo.Client{transactional, f.client}[rng.IntN(2)], some()...)
				}
				testkit.Check(f.t, transactional.EndTransaction(f.t.Context(), rng.IntN(2) == 0))
			}
			testkit.Check(f.t, transactional.BeginTransaction())
			testkit.Produce(f.t, transactional, some()...)

			var want []found
			for line := range strings.Lines(f.call("GET records/download?topic=orders&q=<7>").Body.String()) {
				want = append(want, found{})
				testkit.Check(f.t, json.Unmarshal([]byte(line), &want[len(want)-1]))
			}
			for _, direction := range []string{"", "&from=start"} {
				var got []found
				for body := "{}"; body != `{"rest":{}}`; {
					var page struct {
						Rows []found
						Rest json.RawMessage
					}
					response := f.call("POST records/search?topic=orders&q=<7>" + direction + " " + body)
					testkit.Check(f.t, json.Unmarshal(response.Body.Bytes(), &page))
					got, body = append(got, page.Rows...), fmt.Sprintf(`{"rest":%s}`, page.Rest)
					if page.Rest == nil {
						f.t.Fatalf("the search failed: %s", response.Body)
					}
				}
				expect.Equal(f.t, fmt.Sprint("the matches of seed ", seed, direction), sorted(got), sorted(want))
			}
		})
	}
}
