package broker

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestControllerWatch_stops_only_if_waiting_is_pointless(t *testing.T) {
	always := func(open ...string) func(time.Duration) []string {
		return func(time.Duration) []string { return open }
	}
	change := func(at time.Duration, before, after []string) func(time.Duration) []string {
		return func(now time.Duration) []string {
			if now < at {
				return before
			}
			return after
		}
	}
	listedPorts := []string{"a:19093", "b:29093"}
	for name, c := range map[string]struct {
		open        func(elapsed time.Duration) []string
		foundOthers bool
		// names is the controller in the error, or empty if the node must keep waiting.
		names string
	}{
		"only the listed ports are open":    {open: always(listedPorts...), names: "a:19093"},
		"this node is the first controller": {open: always("a:19093", "a:7946", "b:29093"), names: "b:29093"},
		"one exits for the same reason first": {names: "a:19093",
			open: change(time.Minute, listedPorts[:1], listedPorts[1:])},
		"none has started":     {open: always()},
		"one hasn't started":   {open: always("a:19093")},
		"gossip opens late":    {open: change(5*time.Second, listedPorts, []string{"a:7946", "b:7946"})},
		"they exit again":      {open: change(5*time.Second, listedPorts, nil)},
		"other gossip ports":   {open: always("a:19093", "a:7946", "b:29093", "b:7000")},
		"another node is seen": {open: always(listedPorts...), foundOthers: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				started := time.Now()
				err := controllerWatch{
					controllers: []config.ListedController{
						{Address: "a:19093", Gossip: "a:7946"}, {Address: "b:29093", Gossip: "b:7946", OtherGossip: "b:7000"}},
					log: slog.New(slog.DiscardHandler),
					accepts: func(_ context.Context, address string) bool {
						return slices.Contains(c.open(time.Since(started)), address)
					},
					foundOthers: func() bool { return c.foundOthers },
				}.run(ctx)
				if (err == nil) != (c.names == "") || err != nil && !strings.Contains(err.Error(), "controller "+c.names) {
					t.Errorf("got %v, want an error for %q", err, c.names)
				}
			})
		})
	}
}

func TestOtherSeeds_are_tried_only_while_the_controller_runs_without_its_gossip_port(t *testing.T) {
	const listed, derived, standard = "127.0.0.1:19093", "127.0.0.1:17946", "127.0.0.1:7946"
	cfg := &config.Cluster{Join: []string{derived, standard},
		Controllers: []config.ListedController{{Address: listed, Gossip: derived, OtherGossip: standard}}}
	expect.Equal(t, "the fixed seeds", fixedSeeds(cfg), []string{derived})

	for name, c := range map[string]struct{ first, then, want []string }{
		"the controller hasn't started":  {},
		"it listens on the derived port": {first: []string{listed, derived}, then: []string{listed, derived}},
		"it is starting":                 {first: []string{listed}, then: []string{listed, derived}},
		"it is stopping":                 {first: []string{listed}},
		"it listens on the default port": {first: []string{listed}, then: []string{listed}, want: []string{standard}},
	} {
		synctest.Test(t, func(t *testing.T) {
			started := time.Now()
			got := otherSeeds(t.Context(), cfg.Controllers, func(_ context.Context, address string) bool {
				if time.Since(started) == 0 {
					return slices.Contains(c.first, address)
				}
				return slices.Contains(c.then, address)
			})
			expect.Equal(t, "the other seeds if "+name, got, c.want)
		})
	}
}

func TestOnlyVoterSettings_include_the_addresses_on_one_machine(t *testing.T) {
	expect.Equal(t, "settings of a voter on another machine",
		onlyVoterSettings(config.ListedController{Address: "a:19093", Gossip: "a:7946"}), "KBROKER_BOOTSTRAP_EXPECT=1")
	expect.Equal(t, "settings of a voter on loopback",
		onlyVoterSettings(config.ListedController{Address: "127.0.0.1:19093", Gossip: "127.0.0.1:17946"}),
		"KBROKER_BOOTSTRAP_EXPECT=1 KBROKER_INTERNAL=127.0.0.1:19093 KBROKER_GOSSIP=127.0.0.1:17946")
}
