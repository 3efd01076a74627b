package console_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests run in virtual time.

func TestGroup_without_members_names_a_long_transaction(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.commit("flink", "orders", 0, 1)
		f.begin("shop", "open")
		f.expect("GET group?group=flink", `{"list": {"rows": [{"blockedBy": null}]}}`)
		time.Sleep(time.Minute)
		f.expect("GET group?group=flink", `{"list": {"rows": [{"blockedBy": {"offset": 1, "id": "shop"}}]}}`)
	})
}

func TestGroup_is_not_held_by_the_transaction_of_another_group(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.commit("g", "orders", 0, 0)
		f.commit("5", "orders", 0, 0) // in the same partition of __consumer_offsets
		f.holdOffset("exited", 0, 0)
		time.Sleep(time.Minute)
		f.expect("GET group?group=g", `{"heldOffsets": {"transactions": [{"id": "exited"}]}}`)
		f.expect("GET group?group=5", `{"heldOffsets": null}`)
	})
}

func TestGroup_shows_rates_and_to_a_reader_the_age_of_the_next_record(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		testkit.Produce(f.t, f.client, &kgo.Record{Topic: "orders"},
			&kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-time.Hour)})
		f.commit("g", "orders", 0, 0)
		f.expect("GET groups", `{}`) // takes a sample
		time.Sleep(10 * time.Second)
		f.produce("orders", 0, "a", "b", "c")
		f.commit("g", "orders", 0, 1)

		page := f.expect("GET group?group=g", `{}`)
		row := page["list"].(map[string]any)["rows"].([]any)[0].(map[string]any)
		rates := row["rates"].(map[string]any)
		rounded := func(value any, unit float64) int { return int(value.(float64)/unit + 0.5) }
		expect.Equal(f.t, "age in seconds", rounded(row["ageMillis"], 1000), 3610)
		expect.Equal(f.t, "arrivals in 10 seconds", rounded(rates["arriving"], 0.1), 3)
		expect.Equal(f.t, "commits in 10 seconds", rounded(rates["committed"], 0.1), 1)

		f.allowOnly("DESCRIBE GROUP g", "DESCRIBE TOPIC orders")
		f.expect("GET group?group=g", `{"list": {"rows": [{"lag": 4, "ageMillis": null}]}}`)
	})
}

func TestGroup_of_either_protocol_lists_its_last_ten_rebalances_until_it_is_deleted(t *testing.T) {
	for name, protocol := range map[string]kgo.Opt{"classic": eager(), "consumer": kgo.ServerSideBalancer()} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, "orders:1", func(f *fixture) {
				var member string
				for range 6 {
					consumer := f.join("g", protocol)
					time.Sleep(settleTime)
					member = f.onlyMember()
					consumer.Close()
				}
				f.expect("GET group?group=g", `{"rebalances": [{}, {}, {}, {}, {}, {}, {}, {},
					{"reason": "new member joined", "member": "`+member+`", "leaveReason": null},
					{"reason": "members left", "member": "`+member+`"}]}`)

				f.expect("DELETE group?group=g", `{}`)
				f.commit("g", "orders", 0, 0)
				f.expect("GET group?group=g", `{"rebalances": null}`)
			})
		})
	}
}

func TestPlanOffsets_marks_a_move_that_skips_the_start_of_an_open_transaction(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.begin("shop", "open") // offset 1
		f.produce("orders", 0, "b")
		f.commit("g", "orders", 0, 0)
		for to, want := range map[string]string{"start": `null`, "1": `null`, "2": `{"offset": 1}`, "end": `{"offset": 1}`} {
			f.expect("GET group/plan?group=g&to="+to, `{"moves": [{"barrier": `+want+`}]}`)
		}
		f.commit("g", "orders", 0, 2)
		f.expect("GET group/plan?group=g&to=end", `{"moves": [{"barrier": null}]}`)
	})
}
