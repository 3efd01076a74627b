package quota

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// newTestTracker returns a book with Kafka's default windows.
func newTestTracker() *tracker {
	w := rate.Windows{Number: 11, Size: time.Second}
	return newTracker(w, w)
}

// entity returns an entity; "" leaves a part out, "*" is its default.
func entity(user, id, ip string) metadata.QuotaEntity {
	part := func(s string) (p metadata.QuotaPart) {
		if p.Given = s != ""; s != "*" {
			p.Name = s
		}
		return p
	}
	return metadata.QuotaEntity{User: part(user), ClientID: part(id), IP: part(ip)}
}

func TestTracker_QUOTA_02_most_specific_quota_applies(t *testing.T) {
	order := []metadata.QuotaEntity{entity("alice", "app", ""), entity("alice", "*", ""), entity("alice", "", ""),
		entity("*", "app", ""), entity("*", "*", ""), entity("*", "", ""), entity("", "app", ""), entity("", "*", "")}
	b := newTestTracker()
	for i, e := range order {
		b.Set(e, map[string]float64{metadata.ConsumerByteRate: float64(i + 1), metadata.ProducerByteRate: 77})
	}
	for i, e := range order {
		got, ok := b.MaxBurst(Fetched, Client{User: "alice", ID: "app"})
		if want := float64(i+1) * 10; !ok || got != want {
			t.Errorf("without the first %d: %v, want %v", i, got, want)
		}
		b.Set(e, map[string]float64{metadata.ProducerByteRate: 77}) // another kind doesn't matter
	}
	if b.limited(Fetched) || !b.limited(Produced) {
		t.Error("only producing is limited")
	}
	if wait := b.use(Fetched, Client{User: "alice", ID: "app"}, 1e12, 0); wait != 0 {
		t.Errorf("without a quota: %v", wait)
	}
}

func TestTracker_QUOTA_02_which_clients_share_a_quota(t *testing.T) {
	for _, c := range []struct {
		metadata.QuotaEntity
		together string // which of alice/app, alice/other and bob/app share a quota with alice/app
	}{
		{entity("alice", "app", ""), "alice/app"}, {entity("alice", "*", ""), "alice/app"},
		{entity("alice", "", ""), "alice/app alice/other"}, {entity("*", "app", ""), "alice/app"},
		{entity("*", "*", ""), "alice/app"}, {entity("*", "", ""), "alice/app alice/other"},
		{entity("", "app", ""), "alice/app bob/app"}, {entity("", "*", ""), "alice/app bob/app"},
	} {
		b := newTestTracker()
		b.Set(c.QuotaEntity, map[string]float64{metadata.ProducerByteRate: 1})
		b.use(Produced, Client{User: "alice", ID: "app"}, 1000, 0)
		got := ""
		for _, who := range []Client{{User: "alice", ID: "app"}, {User: "alice", ID: "other"}, {User: "bob", ID: "app"}} {
			if b.use(Produced, who, 0, 0) > 0 {
				got += fmt.Sprintf(" %s/%s", who.User, who.ID)
			}
		}
		if got != " "+c.together {
			t.Errorf("%+v: %s, want %s", c.QuotaEntity, got, c.together)
		}
	}
}

// The throttle times are those that Apache Kafka returns.
func TestTracker_QUOTA_05_rates_are_measured_over_the_windows(t *testing.T) {
	type use struct {
		at    time.Duration
		bytes float64
		wait  time.Duration
	}
	for name, uses := range map[string][]use{
		"a burst after idling is free":    {{0, 10_000, 0}, {0, 1, time.Millisecond}},
		"what is too much has to be paid": {{0, 1_000_000, 990 * time.Second}},
		"time that passes counts": {{0, 10_000, 0}, {500 * time.Millisecond, 1000, 500 * time.Millisecond},
			{time.Second, 0, time.Second}, {10500 * time.Millisecond, 0, 500 * time.Millisecond}, {11 * time.Second, 0, 0}},
		"the past is forgotten": {{0, 100_000, 90 * time.Second}, {10 * time.Second, 0, 90 * time.Second},
			{22 * time.Second, 10_000, 0}},
		"a negative amount takes back": {{0, 50_000, 40 * time.Second}, {0, -50_000, 0}, {0, 10_000, 0}},
	} {
		b := newTestTracker()
		b.Set(entity("", "app", ""), map[string]float64{metadata.ProducerByteRate: 1000})
		for i, u := range uses {
			if got := b.use(Produced, Client{ID: "app"}, u.bytes, u.at); got != u.wait {
				t.Errorf("%s: use %d: %v, want %v", name, i, got, u.wait)
			}
		}
	}
}

// A client that honors its throttle times achieves approximately its quota, regardless of its request sizes and the
// window settings.
func TestTracker_QUOTA_05_clients_get_their_rate_in_the_long_run(t *testing.T) {
	const perSecond, during = 50_000, 10 * time.Minute
	random := rand.New(rand.NewPCG(1, 2))
	for _, w := range []rate.Windows{{Number: 11, Size: time.Second}, {Number: 2, Size: 10 * time.Second},
		{Number: 1, Size: time.Second}, {Number: 100, Size: time.Second}} {
		b := newTracker(w, w)
		b.Set(entity("*", "", ""), map[string]float64{metadata.ProducerByteRate: perSecond})
		now, sent := time.Duration(0), 0.0
		for now < during {
			bytes := float64(random.IntN(100_000))
			sent += bytes
			now += b.use(Produced, Client{User: "alice"}, bytes, now) + time.Duration(random.IntN(20))*time.Millisecond
		}
		if got := sent / now.Seconds() / perSecond; got < 0.7 || got > 1.3 {
			t.Errorf("%+v: %.2f of the rate", w, got)
		}
	}
}

func TestTracker_QUOTA_08_request_time_throttling_is_capped_at_one_window(t *testing.T) {
	b := newTestTracker()
	b.Set(entity("", "*", ""), map[string]float64{metadata.RequestPercentage: 1})
	expect.Equal(t, "throttle time", b.use(Time, Client{ID: "app"}, 5000, 0), time.Second)
}

func TestTracker_QUOTA_09_mutations_are_allowed_while_tokens_remain(t *testing.T) {
	b, alice := newTestTracker(), Client{User: "alice"}
	b.Set(entity("alice", "", ""), map[string]float64{metadata.ControllerMutationRate: 2})
	if wait := b.mutate(alice, 100, 0); wait != 0 { // out of 22 tokens
		t.Error("the first request waits", wait)
	}
	if wait := b.mutate(alice, 1, time.Second); wait != 38*time.Second {
		t.Error("overdrawn:", wait)
	}
	if wait := b.mutate(alice, 1, 39*time.Second); wait != 0 {
		t.Error("paid:", wait)
	}
	if wait := b.use(Mutations, alice, 4, 39*time.Second); wait != 2500*time.Millisecond {
		t.Error("lenient:", wait)
	}
}

func TestTracker_QUOTA_11_changes_take_effect_immediately(t *testing.T) {
	b, app := newTestTracker(), Client{ID: "app"}
	e := entity("", "app", "")
	b.Set(e, map[string]float64{metadata.ProducerByteRate: 1000})
	b.use(Produced, app, 100_000, 0)
	for _, c := range []struct {
		rate float64
		wait time.Duration
	}{{1000, 90 * time.Second}, {5000, 10 * time.Second}, {0, 0}, {1000, 90 * time.Second}} {
		b.Set(e, map[string]float64{metadata.ProducerByteRate: c.rate})
		if got := b.use(Produced, app, 0, 0); got != c.wait {
			t.Errorf("at %v: %v, want %v", c.rate, got, c.wait)
		}
	}
}

func TestTracker_tracks_a_bounded_number_of_clients(t *testing.T) {
	b := newTestTracker()
	b.maxAccounts = 10
	b.Set(entity("", "*", ""), map[string]float64{metadata.ProducerByteRate: 1})
	use := func(id int, bytes float64) time.Duration {
		return b.use(Produced, Client{ID: fmt.Sprint(id)}, bytes, 0)
	}
	for id := range 1000 {
		use(id, 100)
		if use(0, 0) == 0 {
			t.Fatalf("after %d others, the one that is busy was forgotten", id)
		}
	}
	if len(b.accounts) != b.maxAccounts || use(999, 0) == 0 || use(500, 0) != 0 {
		t.Errorf("%d accounts, %v, %v", len(b.accounts), use(999, 0), use(500, 0))
	}
	n := 0
	for a := b.first; a != nil; a = a.later {
		n++
	}
	if n != b.maxAccounts {
		t.Errorf("%d in order", n)
	}
}

func TestQuotas_have_no_overhead_when_none_is_set(t *testing.T) {
	w := rate.Windows{Number: 11, Size: time.Second}
	now := time.Now()
	q := New(w, w, func() time.Time { return now })
	n := testing.AllocsPerRun(100, func() { q.Use(Produced, Client{ID: "app"}, 1) })
	if n != 0 || q.Limits(Produced, Time) {
		t.Errorf("%v allocations", n)
	}
	q.set(entity("", "", "*"), map[string]float64{metadata.ConnectionCreationRate: 1})
	if q.Limits(Produced, Fetched, Time, Mutations) || !q.Limits(Connections) {
		t.Error("only connections are limited")
	}
	admitted := 0
	for range 100 {
		if q.Connect("10.1.2.3") == 0 {
			admitted++
		}
	}
	if admitted < 10 || admitted > 12 {
		t.Errorf("%d of 100 connections", admitted)
	}
	var none *Quotas
	if none.Use(Time, Client{}, 1) != 0 {
		t.Error("nil limits")
	}
}
