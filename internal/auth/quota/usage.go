package quota

import (
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// maxAccounts is how many clients a book tracks. Clients choose their IDs, so there can be any number. One more evicts
// the client that has been idle longest, which resets its usage.
const maxAccounts = 50_000

// book has the quotas, and what clients have used of them. It isn't safe for concurrent use. Times are since a fixed
// moment, in whole milliseconds.
type book struct {
	// windows measure all but Mutations, which have mutationWindows.
	windows, mutationWindows rate.Windows
	limits                   [kinds]limits
	accounts                 map[accountKey]*account
	// The accounts in the order of their last use.
	first, last *account
	most        int
}

type accountKey struct {
	kind Kind
	of   Client
}

// account is what clients that count together have used.
type account struct {
	key            accountKey
	usage          rate.Usage
	credit         credit // of Mutations
	earlier, later *account
}

// NewBook returns a book without quotas.
func NewBook(windows, mutationWindows rate.Windows) *book {
	return &book{windows: windows.Normal(), mutationWindows: mutationWindows.Normal(),
		accounts: map[accountKey]*account{}, most: maxAccounts}
}

// Set replaces an entity's quotas; nil removes them. What was used before still counts.
func (b *book) Set(e metadata.QuotaEntity, quotas map[string]float64) {
	c := Client{User: e.User.Name, ID: e.ClientID.Name, Address: e.IP.Name}
	if a, err := netip.ParseAddr(c.Address); err == nil {
		c.Address = a.Unmap().String()
	}
	for kind := range kinds {
		v, ok := quotas[quotaNames[kind]]
		b.limits[kind].set(scopeOf(e), c, v, ok && v > 0)
	}
}

// limited reports whether anybody has a quota of a kind.
func (b *book) limited(kind Kind) bool { return b.limits[kind].entities > 0 }

// use counts what a client has used, and returns its throttle time. A negative amount takes back what wasn't used after
// all.
func (b *book) use(kind Kind, c Client, amount float64, now time.Duration) time.Duration {
	perSecond, together, ok := b.limits[kind].find(c)
	if !ok {
		return 0
	}
	a := b.account(accountKey{kind, together})
	if kind == Mutations {
		a.credit.refill(b.mutationWindows, perSecond, now)
		a.credit.left -= amount
		return a.credit.wait(perSecond)
	}
	a.usage.Add(b.windows, amount, now)
	wait := a.usage.Wait(b.windows, perSecond, now)
	if kind == Time || kind == Connections {
		wait = min(wait, b.windows.Size)
	}
	return wait
}

// mutate counts Mutations that a client requests, however many. If earlier ones have used up its credit, it counts
// nothing and returns after which time the client may retry.
func (b *book) mutate(c Client, mutations int, now time.Duration) time.Duration {
	wait := b.use(Mutations, c, 0, now)
	if wait == 0 {
		b.use(Mutations, c, float64(mutations), now)
	}
	return wait
}

// Most returns what a client may use in one burst, after being idle, without being throttled for the rest of the
// windows. ok is false if it has no quota.
func (b *book) Most(kind Kind, c Client) (amount float64, ok bool) {
	perSecond, _, ok := b.limits[kind].find(c)
	return perSecond * float64(b.windows.Number-1) * b.windows.Size.Seconds(), ok
}

// account returns the account of a key as the one that was used last.
func (b *book) account(key accountKey) *account {
	a := b.accounts[key]
	if a == nil {
		if len(b.accounts) >= b.most {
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

func (b *book) unlink(a *account) {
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
