package localcluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/quorum"
)

// startup is a broker's startup. It runs in the background, because it can't complete without a controller.
type startup struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when err is set
	err    error
}

// Start starts a broker that was stopped or killed, with its data and at the same address. If too few brokers are
// running to elect a controller, it returns immediately, and the broker keeps starting. Otherwise it returns when all
// starting brokers are ready and appear in the metadata of the others.
func (c *Cluster) Start(ctx context.Context, id int) error {
	m, err := c.member(id)
	if err != nil {
		return err
	}
	own, err := m.beginStartup(ctx)
	if err != nil {
		return err
	}
	connected := slices.DeleteFunc(slices.Clone(c.members), func(o *member) bool {
		stopped := o != m && !o.isStarting() && c.Broker(o.id) == nil
		return stopped || o.isolated()
	})
	if !slices.Contains(connected, m) || !c.isMajority(connected) {
		return nil
	}
	if err := m.awaitStartup(ctx, own); err != nil {
		return err
	}
	for _, o := range connected {
		if err := o.awaitStartup(ctx, o.latestStartup()); err != nil {
			return fmt.Errorf("broker %d: %w", o.id, err)
		}
	}
	return nil
}

// beginStartup starts the broker in the background, unless it is starting or running. It returns the latest startup.
func (m *member) beginStartup(ctx context.Context) (*startup, error) {
	m.lifecycleMu.Lock()
	defer m.lifecycleMu.Unlock()
	if m.isStarting() || m.cluster.Broker(m.id) != nil {
		return m.latestStartup(), nil
	}
	if err := m.listen(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s := &startup{cancel: cancel, done: make(chan struct{})}
	m.mu.Lock()
	m.startup = s
	m.mu.Unlock()
	go func() {
		defer close(s.done)
		defer cancel()
		s.err = m.start(ctx)
	}()
	return s, nil
}

// awaitStartup waits until s, which may be nil, has completed and the other brokers list this one.
func (m *member) awaitStartup(ctx context.Context, s *startup) error {
	if s == nil {
		return nil
	}
	select {
	case <-s.done:
		m.cluster.awaitListed(ctx, m.id)
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// abortStartup ends a startup in progress. Afterwards, the broker is stopped or running. The caller holds lifecycleMu.
func (m *member) abortStartup() {
	if s := m.latestStartup(); m.isStarting() {
		s.cancel()
		m.forClients.resume()
		m.forBrokers.resume()
		<-s.done
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.startup = nil
}

func (m *member) latestStartup() *startup {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.startup
}

func (m *member) isStarting() bool {
	s := m.latestStartup()
	if s == nil {
		return false
	}
	select {
	case <-s.done:
		return false
	default:
		return true
	}
}

// isolated reports whether there are other brokers, and this one can't reach them.
func (m *member) isolated() bool {
	blocked := m.forBrokers.paused.Load() || m.forBrokers.isCut()
	return blocked && len(m.cluster.members) > 1
}

// knownQuorum returns what the broker knows of the metadata quorum, or knew when it stopped. The caller holds mu.
func (m *member) knownQuorum() quorum.Quorum {
	if b := cmp.Or(m.running, m.stopping); b != nil {
		if controlled := b.ControlledBrokers(); len(controlled) > 0 {
			return controlled[0].Node().Quorum()
		}
	}
	return m.quorum
}

// isMajority reports whether these members can elect a controller.
func (c *Cluster) isMajority(members []*member) bool {
	var latest quorum.Quorum
	for _, m := range c.members {
		m.mu.Lock()
		if q := m.knownQuorum(); q.HighWatermark > latest.HighWatermark {
			latest = q
		}
		m.mu.Unlock()
	}
	voting := 0
	for _, m := range members {
		if slices.Contains(latest.Voters, int32(m.id)) {
			voting++
		}
	}
	return voting > len(latest.Voters)/2 || len(members) == len(c.members)
}
