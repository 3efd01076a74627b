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
	loggedAt map[string]time.Time // when an error was last logged, by name or address
	// seedsUnreachable is true if seed addresses are configured and no member was found at any of them in the last round.
	seedsUnreachable bool
}

// joinOthers joins other members and retries missing ones until ctx is done.
func (g *Gossip) joinOthers(ctx context.Context, list *memberlist.Memberlist) {
	j := &joiner{g: g, list: list, loggedAt: map[string]time.Time{}}
	tried := sync.OnceFunc(func() { close(g.tried) })
	defer tried()
	pause := initialBackoff
	for {
		missing := j.round(ctx)
		tried()
		noMembers := g.size() == 0
		wait := resolveInterval
		switch {
		case noMembers && len(g.cfg.Join) > 0:
			wait, pause = pause, min(2*pause, maxBackoff)
		case missing:
			pause = max(pause, missingBackoff)
			wait, pause = pause, min(2*pause, maxBackoff)
		default:
			pause = initialBackoff
		}
		if j.seedsUnreachable && g.Self().Formed {
			wait = min(wait, maxSeedBackoff)
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		case <-g.memberLeft:
			timer.Stop()
			pause = missingBackoff
			timer.Reset(maxSeedBackoff)
			select {
			case <-ctx.Done():
				timer.Stop()
				return
			case <-timer.C:
			}
		}
	}
}

func (g *Gossip) size() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.members)
}

// round makes one join attempt at every target address. It reports whether any attempt failed.
func (j *joiner) round(ctx context.Context) (missing bool) {
	targets, unresolved := j.targets(ctx)
	var (
		wait   sync.WaitGroup
		mu     sync.Mutex
		failed = unresolved
		slots  = make(chan struct{}, maxConcurrentJoins)
	)
	for _, address := range targets {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			if _, err := j.list.Join([]string{address}); err != nil {
				mu.Lock()
				failed = true
				j.logJoinFailure(address, err)
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	return failed
}

// targets returns the addresses to try: the resolved seeds and the addresses of departed members, excluding current
// members.
func (j *joiner) targets(ctx context.Context) (addresses []string, unresolved bool) {
	found := map[string]bool{}
	for _, name := range j.g.cfg.Join {
		resolved, err := j.g.resolve(ctx, name)
		if err != nil {
			unresolved = true
			if j.shouldLog(name) {
				j.g.log.Warn("a --join host name does not resolve yet", "name", name, "error", err)
			}
		}
		for _, address := range resolved {
			found[address] = true
		}
	}
	g := j.g
	g.mu.Lock()
	j.seedsUnreachable = len(g.cfg.Join) > 0 && !found[g.cfg.Advertise.String()]
	for _, m := range g.members {
		j.seedsUnreachable = j.seedsUnreachable && !found[m.Gossip]
	}
	for address, since := range g.departed {
		if time.Since(since) > departedRetention {
			delete(g.departed, address)
			continue
		}
		found[address] = true
	}
	for _, m := range g.members {
		delete(found, m.Gossip)
	}
	g.mu.Unlock()
	delete(found, g.cfg.Advertise.String())
	addresses = slices.Sorted(maps.Keys(found))
	return addresses[:min(len(addresses), maxTargets)], unresolved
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
