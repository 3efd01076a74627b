package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// controllerProbeInterval is how often a node that has found no other node probes the listed controllers.
	controllerProbeInterval = time.Second
	controllerProbeTimeout  = 2 * time.Second
	// probesToConfirm is how many probes in a row must find only a controller's listed port open. A starting controller
	// opens its two ports at almost the same time.
	probesToConfirm = 10
	// portsSettleTime is the time between the two probes of otherSeeds.
	portsSettleTime = 500 * time.Millisecond
)

// runFormation joins or bootstraps the cluster. It fails if the listed controllers run, but can't be joined.
func (d *gossipDiscovery) runFormation(ctx context.Context, f *formation.Formation) (*formation.Formed, error) {
	watch := controllerWatch{controllers: d.cfg.Controllers, log: d.log, accepts: acceptsConnections,
		foundOthers: func() bool { return len(d.members()) > 0 }}
	forming, cancel := context.WithCancel(ctx)
	defer cancel()
	unjoinable := make(chan error, 1)
	go func() {
		defer cancel()
		unjoinable <- watch.run(forming)
	}()
	formed, err := f.Run(forming, d.gossip)
	cancel()
	if reason := <-unjoinable; err != nil && reason != nil {
		return nil, reason
	}
	return formed, err
}

// fixedSeeds returns the --join addresses without those that only otherSeeds may return.
func fixedSeeds(cfg *config.Cluster) []string {
	return slices.DeleteFunc(slices.Clone(cfg.Join), func(seed string) bool {
		return slices.ContainsFunc(cfg.Controllers, func(c config.ListedController) bool { return c.OtherGossip == seed })
	})
}

// otherSeeds returns the second gossip address of each controller that runs, but doesn't listen on its first one. At
// any other time, the second address can only belong to another cluster.
func otherSeeds(ctx context.Context, controllers []config.ListedController, accepts portProbe) (seeds []string) {
	for _, c := range controllers {
		if c.OtherGossip == "" {
			continue
		}
		// A starting or stopping controller has only one of its ports open for a moment, so look twice.
		onlyListedPort := func() bool { return accepts(ctx, c.Address) && !accepts(ctx, c.Gossip) }
		if onlyListedPort() && wake.Sleep(ctx, portsSettleTime) && onlyListedPort() {
			seeds = append(seeds, c.OtherGossip)
		}
	}
	return seeds
}

// portProbe reports whether a TCP connection to the address succeeds.
type portProbe func(ctx context.Context, address string) bool

// controllerWatch detects controllers that run, but whose gossip port can't be reached. Kafka needs only the listed
// port, so files written for Kafka publish no other. Without this check, the node would wait forever.
type controllerWatch struct {
	controllers []config.ListedController
	log         *slog.Logger
	accepts     portProbe
	foundOthers func() bool
}

// run returns an error once waiting is pointless: no other node was found, and every controller has been seen running.
// Otherwise it returns nil when ctx is done.
func (w controllerWatch) run(ctx context.Context) error {
	// withoutGossip counts, for each controller, the probes in a row that found only its listed port open.
	withoutGossip := make([]int, len(w.controllers))
	for {
		if !wake.Sleep(ctx, controllerProbeInterval) {
			return nil
		}
		if w.foundOthers() {
			continue
		}
		var unjoinable *config.ListedController
		mayStillStart := false
		for i, c := range w.controllers {
			switch {
			case w.accepts(ctx, c.Gossip), c.OtherGossip != "" && w.accepts(ctx, c.OtherGossip):
				withoutGossip[i] = 0
				continue
			case withoutGossip[i] >= probesToConfirm: // that node may have exited since, for the same reason
			case !w.accepts(ctx, c.Address):
				withoutGossip[i] = 0
			default:
				withoutGossip[i]++
				if withoutGossip[i] == probesToConfirm {
					w.log.Warn("a controller accepts connections, but its gossip port doesn't", "controller", c.Address,
						"gossip", c.Gossip)
				}
			}
			if withoutGossip[i] < probesToConfirm {
				mayStillStart = true
			} else if unjoinable == nil {
				unjoinable = &c
			}
		}
		if unjoinable != nil && !mayStillStart && ctx.Err() == nil {
			return fmt.Errorf("cluster: the controller %s accepts connections, but its gossip port %s doesn't. Nodes must "+
				"reach each other directly on their gossip and internal ports, so list names such as those of the "+
				"containers, not published ports. If that node is a broker and the only voter, it runs standalone: set "+
				"%s there, and the same %s of at least 16 characters on all nodes", unjoinable.Address, unjoinable.Gossip,
				onlyVoterSettings(*unjoinable), config.Environment("cluster-key"))
		}
	}
}

// onlyVoterSettings returns the variables with which a standalone voter lets other nodes join. On one machine, they
// include its addresses, because another node may have the default ports.
func onlyVoterSettings(c config.ListedController) string {
	settings := config.Environment("bootstrap-expect") + "=1"
	if host, _, _ := net.SplitHostPort(c.Address); config.IsLoopback(host) {
		settings += fmt.Sprintf(" %s=%s %s=%s", config.Environment("internal"), c.Address, config.Environment("gossip"),
			c.Gossip)
	}
	return settings
}

func acceptsConnections(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: controllerProbeTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}
