package gossip

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// The backoff between join attempts doubles up to maxBackoff. It starts at initialBackoff if no other member is known,
	// and at missingBackoff if a known member is missing. When no member is missing, the seed (--join) addresses are
	// resolved again every resolveInterval.
	initialBackoff  = 200 * time.Millisecond
	missingBackoff  = 2 * time.Second
	maxBackoff      = 10 * time.Second
	resolveInterval = 30 * time.Second
	// maxSeedBackoff is the maximum backoff while a cluster member can't reach any seed address. It is short so that, if a
	// node without data starts at a seed address, this member contacts it before it bootstraps a second cluster.
	maxSeedBackoff = 400 * time.Millisecond
	// resolveTimeout is the timeout of a DNS lookup.
	resolveTimeout = 3 * time.Second
	// maxTargets is the maximum number of addresses per round. maxConcurrentJoins is how many of them are tried
	// concurrently.
	maxTargets         = 128
	maxConcurrentJoins = 8
	// departedRetention is how long the address of a departed member is retried.
	departedRetention = time.Hour
	// logInterval is the minimum interval between log messages about the same unreachable name or address.
	logInterval = time.Minute
)

// joiner is the state of joinOthers.
type joiner struct {
	g        *Gossip
	list     *memberlist.Memberlist
	backoff  time.Duration        // the wait after the next round, if that fails
	loggedAt map[string]time.Time // when an error was last logged, by name or address
	// seedsUnreachable is true if seed addresses are configured and no member was found at any of them in the last round.
	seedsUnreachable bool
}

// joinOthers joins other members and retries missing ones until ctx is done. It closes g.tried after the first round.
func (g *Gossip) joinOthers(ctx context.Context, list *memberlist.Memberlist) {
	j := &joiner{g: g, list: list, backoff: initialBackoff, loggedAt: map[string]time.Time{}}
	markTried := sync.OnceFunc(func() {
		g.pingTwins(list) // a broker must know of a twin at a seed address before it serves
		close(g.tried)
	})
	defer markTried()

	for {
		anyFailed := j.round(ctx)
		markTried()
		if !j.sleep(ctx, j.nextWait(anyFailed)) {
			return
		}
	}
}

// nextWait returns the time until the next round, and updates the backoff. anyFailed is the result of the last round.
func (j *joiner) nextWait(anyFailed bool) (wait time.Duration) {
	isAlone := j.g.size() == 0 && len(j.g.cfg.Join) > 0
	switch {
	case isAlone:
		wait = j.backoff
		j.backoff = min(2*wait, maxBackoff)
	case anyFailed:
		wait = max(j.backoff, missingBackoff)
		j.backoff = min(2*wait, maxBackoff)
	default:
		wait = resolveInterval
		j.backoff = initialBackoff
	}

	if j.seedsUnreachable && j.g.Self().Formed {
		return min(wait, maxSeedBackoff)
	}
	return wait
}

// sleep waits until the next round, which starts early if a member leaves. It returns false if ctx is done first.
func (j *joiner) sleep(ctx context.Context, wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	case <-j.g.memberLeft:
		j.backoff = missingBackoff
		return wake.Sleep(ctx, maxSeedBackoff)
	}
}

func (g *Gossip) size() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.members)
}

// round makes one join attempt at every target address. It reports whether any attempt or DNS lookup failed.
func (j *joiner) round(ctx context.Context) (anyFailed bool) {
	seeds, anyFailed := j.resolveSeeds(ctx)

	var attempts sync.WaitGroup
	var mu sync.Mutex // guards anyFailed and j.loggedAt
	slots := make(chan struct{}, maxConcurrentJoins)
	for _, target := range j.targets(seeds) {
		slots <- struct{}{}
		attempts.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			var err error
			contacted := j.g.mayContact(ctx, target)
			if contacted {
				// Join exchanges the member lists, so one reachable address is enough to find all members.
				_, err = j.list.Join([]string{target.Address})
			}

			mu.Lock()
			defer mu.Unlock()
			anyFailed = anyFailed || !contacted || err != nil
			if err != nil {
				j.logJoinFailure(target.Address, err)
			}
		})
	}
	attempts.Wait()
	return anyFailed
}

// resolveSeeds returns the set of addresses that the --join list and Config.MoreSeeds resolve to.
func (j *joiner) resolveSeeds(ctx context.Context) (seeds map[string]bool, anyFailed bool) {
	seeds = map[string]bool{}
	anyFailed = j.resolveInto(ctx, seeds, j.g.cfg.Join)
	isAtSeed := func(m Member) bool { return seeds[m.Gossip] }
	if more := j.g.cfg.MoreSeeds; more != nil && !slices.ContainsFunc(j.g.All(), isAtSeed) {
		anyFailed = j.resolveInto(ctx, seeds, more(ctx)) || anyFailed
	}
	return seeds, anyFailed
}

// resolveInto adds the addresses that names resolve to, and reports whether any lookup failed.
func (j *joiner) resolveInto(ctx context.Context, seeds map[string]bool, names []string) (anyFailed bool) {
	for _, name := range names {
		addresses, err := j.g.resolve(ctx, name)
		if err != nil {
			anyFailed = true
			if j.shouldLog(name) {
				j.g.log.Warn("a --join host name does not resolve yet", "name", name, "error", err)
			}
		}
		for _, address := range addresses {
			seeds[address] = true
		}
	}
	return anyFailed
}

// targets returns the peers to try: the seeds and the departed members, excluding this member and the current ones. It
// also updates g.seeds and j.seedsUnreachable.
func (j *joiner) targets(seeds map[string]bool) []Peer {
	g := j.g
	g.mu.Lock()
	defer g.mu.Unlock()

	if !maps.Equal(seeds, g.seeds) {
		g.seeds = seeds
		wake.Signal(g.changed) // the seeds determine who is a stranger
	}
	j.seedsUnreachable = len(g.cfg.Join) > 0 && !g.hasSeed()

	targets := map[string]Peer{}
	for address, d := range g.departed {
		if time.Since(d.at) > departedRetention {
			delete(g.departed, address)
			continue
		}
		targets[address] = d.peer
	}
	for address := range seeds {
		targets[address] = Peer{NodeID: -1, Address: address}
	}
	delete(targets, g.cfg.Advertise.String())
	for _, m := range g.members {
		delete(targets, m.Gossip)
	}

	sorted := slices.SortedFunc(maps.Values(targets), func(a, b Peer) int { return cmp.Compare(a.Address, b.Address) })
	return sorted[:min(len(sorted), maxTargets)]
}

// hasSeed reports whether this member or another one is at a seed address. mu is held.
func (g *Gossip) hasSeed() bool {
	for _, m := range g.members {
		if g.seeds[m.Gossip] {
			return true
		}
	}
	return g.seeds[g.cfg.Advertise.String()]
}

// resolve returns all addresses of a HOST:PORT.
func (g *Gossip) resolve(ctx context.Context, name string) ([]string, error) {
	host, port, err := net.SplitHostPort(name)
	if err != nil {
		return nil, err
	}
	if _, err := strconv.Atoi(port); err != nil {
		return nil, err
	}
	if ip := net.ParseIP(host); ip != nil {
		return []string{net.JoinHostPort(ip.String(), port)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := g.cfg.Resolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, a := range found {
		addresses = append(addresses, net.JoinHostPort(a.IP.String(), port))
	}
	if len(addresses) == 0 {
		return nil, errors.New("the DNS lookup returned no addresses")
	}
	return addresses, nil
}

// logJoinFailure logs why a join attempt at an address failed. A refused connection is logged only at debug level.
func (j *joiner) logJoinFailure(address string, err error) {
	text := strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), "*", "")), " ")
	if isUnreadable(text) || strings.Contains(text, "EOF") {
		if j.shouldLog(address) {
			j.g.log.Warn("cannot join the cluster through this address: the broker's cluster key is different or missing, "+
				"or the address is not a kbroker gossip port", "address", address, "error", text)
		}
		return
	}
	j.g.log.Debug("cannot contact a broker to join the cluster; retrying", "address", address, "error", text)
}

// shouldLog reports whether to log an error for a name or address. It returns true at most once per logInterval for the
// same name or address.
func (j *joiner) shouldLog(about string) bool {
	if at, logged := j.loggedAt[about]; logged && time.Since(at) < logInterval {
		return false
	}
	if len(j.loggedAt) >= maxMembers {
		oldest := ""
		for a, at := range j.loggedAt {
			if oldest == "" || cmp.Or(at.Compare(j.loggedAt[oldest]), strings.Compare(a, oldest)) < 0 {
				oldest = a
			}
		}
		delete(j.loggedAt, oldest)
	}
	j.loggedAt[about] = time.Now()
	return true
}
