package quota

import (
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// maxAccounts is the maximum number of clients whose usage is tracked. A limit is needed because clients can choose any
// number of client IDs. At the limit, the least recently used account is evicted, which resets that client's usage.
const maxAccounts = 50_000

// tracker holds the quotas and the clients' usage. It is not safe for concurrent use. Times are relative to an
// arbitrary origin, in whole milliseconds.
type tracker struct {
	// mutationWindows applies to Mutations, and windows applies to all other quota types.
	windows, mutationWindows rate.Windows
	limits                   [kinds]limits
	accounts                 map[accountKey]*account
	// first and last are the ends of the LRU list of accounts.
	first, last *account
	maxAccounts int
}

type accountKey struct {
	kind   Kind
	client Client
}

// account is the combined usage of the clients that share a quota.
type account struct {
	key            accountKey
	usage          rate.Usage
	bucket         tokenBucket // used only for Mutations
	earlier, later *account
}

// newTracker returns a tracker without quotas.
func newTracker(windows, mutationWindows rate.Windows) *tracker {
	return &tracker{windows: windows.Normal(), mutationWindows: mutationWindows.Normal(),
		accounts: map[accountKey]*account{}, maxAccounts: maxAccounts}
}

// Set replaces an entity's quotas; nil removes them. Usage that was already recorded is kept.
func (b *tracker) Set(e metadata.QuotaEntity, quotas map[string]float64) {
	c := Client{User: e.User.Name, ID: e.ClientID.Name, Address: e.IP.Name}
	if a, err := netip.ParseAddr(c.Address); err == nil {
		c.Address = a.Unmap().String()
	}
	for kind := range kinds {
		v, ok := quotas[quotaNames[kind]]
		b.limits[kind].set(scopeOf(e), c, v, ok && v > 0)
	}
}

// limited reports whether any quota of a type is configured.
func (b *tracker) limited(kind Kind) bool { return b.limits[kind].entities > 0 }

// use records a client's usage, and returns its throttle time. A negative amount reverts usage that was recorded
// earlier.
func (b *tracker) use(kind Kind, c Client, amount float64, now time.Duration) time.Duration {
	perSecond, key, ok := b.limits[kind].find(c)
	if !ok {
		return 0
	}
	a := b.account(accountKey{kind, key})
	if kind == Mutations {
		a.bucket.refill(b.mutationWindows, perSecond, now)
		a.bucket.tokens -= amount
		return a.bucket.wait(perSecond)
	}
	a.usage.Add(b.windows, amount, now)
	wait := a.usage.Wait(b.windows, perSecond, now)
	if kind == Time || kind == Connections {
		wait = min(wait, b.windows.Size)
	}
	return wait
}

// mutate records a client's controller mutations, even if they exceed the remaining quota. If the quota is already
// exhausted, it records nothing and returns how long the client must wait before retrying.
func (b *tracker) mutate(c Client, mutations int, now time.Duration) time.Duration {
	wait := b.use(Mutations, c, 0, now)
	if wait == 0 {
		b.use(Mutations, c, float64(mutations), now)
	}
	return wait
}

// MaxBurst returns the amount that an idle client may use at once without being throttled. ok is false if the client
// has no quota.
func (b *tracker) MaxBurst(kind Kind, c Client) (amount float64, ok bool) {
	perSecond, _, ok := b.limits[kind].find(c)
	return perSecond * float64(b.windows.Number-1) * b.windows.Size.Seconds(), ok
}

// account returns the account for a key, and marks it as the most recently used.
func (b *tracker) account(key accountKey) *account {
	a := b.accounts[key]
	if a == nil {
		if len(b.accounts) >= b.maxAccounts {
			delete(b.accounts, b.first.key)
			b.unlink(b.first)
		}
		a = &account{key: key}
		b.accounts[key] = a
	} else {
		b.unlink(a)
	}
	a.earlier, a.later = b.last, nil
	if b.last != nil {
		b.last.later = a
	} else {
		b.first = a
	}
	b.last = a
	return a
}

func (b *tracker) unlink(a *account) {
	if a.earlier != nil {
		a.earlier.later = a.later
	} else {
		b.first = a.later
	}
	if a.later != nil {
		a.later.earlier = a.earlier
	} else {
		b.last = a.earlier
	}
}
