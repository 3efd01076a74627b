package setup_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReset_gives_its_time_to_the_records_without_a_timestamp(t *testing.T) {
	const topic = `, {name: times, valueSchema: orders, config: {retention.ms: -1},
  records: [{value: {id: 1}}, {value: {id: 2}, timestamp: 5000}, {value: {id: 3}}]}`
	newProject(t).run(orders("", topic), func(c *localcluster.Cluster) {
		for range 2 {
			clock := testkit.Must(c.Control().MoveClock(t.Context(), control.ClockMove{Freeze: true, Advance: new(time.Hour)}))
			testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{Keep: []string{control.KeepClock}}))
			var millis []int64
			for _, r := range testkit.Must(c.Control().Records(t.Context(), control.RecordFilter{Topic: "times", Count: 3})) {
				millis = append(millis, r.Timestamp.UnixMilli())
			}
			expect.Equal(t, "timestamps", millis, []int64{clock.Now.UnixMilli(), 5000, clock.Now.UnixMilli()})
		}
	})
}

func TestReset_encodes_the_records_again_if_their_schema_has_another_ID(t *testing.T) {
	p := newProject(t)
	p.run(orders("", ""), func(c *localcluster.Cluster) {
		expect.Equal(t, "value at startup", p.firstValue(c, "old"), `1 {"id":1}`)
		p.callRegistry(c, http.MethodDelete, "/subjects/orders", "")
		p.callRegistry(c, http.MethodDelete, "/subjects/orders?permanent=true", "")
		testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{}))
		expect.Equal(t, "value after a reset", p.firstValue(c, "old"), `2 {"id":1}`)
	})
}

func TestReset_validates_the_records_that_it_reuses(t *testing.T) {
	const file = `topics: [{name: recent, config: {message.timestamp.before.max.ms: 1h}, records: {timestamp: `
	newProject(t).run(file+time.Now().UTC().Format(`"`+time.RFC3339+`"}}]`), func(c *localcluster.Cluster) {
		testkit.Must(c.Control().MoveClock(t.Context(), control.ClockMove{Advance: new(2 * time.Hour)}))
		_, err := c.Control().Reset(t.Context(), control.ResetRequest{Keep: []string{control.KeepClock}})
		expect.ErrorContains(t, "reset", err, "the timestamp is earlier than message.timestamp.before.max.ms allows")
	})
}
