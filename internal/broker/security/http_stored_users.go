package security

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// maxRememberedLogins limits the accepted passwords that need no further hash. Beyond it, an arbitrary one is evicted.
	maxRememberedLogins = 10_000
	// maxLoginWait is how long a request may wait for its turn to hash a password.
	maxLoginWait = 30 * time.Second
)

var (
	errUsersUnknown = errors.New("the broker is not ready, so it can't check the passwords of stored users; try again " +
		"later")
	errTooManyLogins = errors.New("too many passwords are waiting to be checked; try again later")
)

// StoredLogins is what decides whether a stored SCRAM user can log in over HTTP.
type StoredLogins struct {
	Image *metadata.Image
	// Servers has the SASL configuration of each listener that has one, by name.
	Servers map[string]*sasl.Server
}

// storedUsers checks HTTP passwords against the SCRAM credentials in the cluster's metadata. A SCRAM client hashes its
// own password, but here the broker must, which takes about a millisecond. So it remembers accepted passwords, and
// hashes one at a time.
type storedUsers struct {
	cfg *config.Config
	// current returns nil while the metadata may lack users.
	current func() *StoredLogins
	// isPassword hashes a password.
	isPassword func(mechanism, password string, c metadata.ScramCredential) bool
	turns      *hashTurns
	// key is random. It makes a fingerprint useless outside this process.
	key []byte

	mu sync.Mutex
	// accepted has the fingerprint of the password that a credential has last accepted.
	accepted map[credentialID]fingerprint
}

type credentialID struct{ mechanism, user string }

type fingerprint [sha256.Size]byte

// candidate is a credential that a password is compared with.
type candidate struct {
	credentialID
	credential metadata.ScramCredential
}

func newStoredUsers(cfg *config.Config, current func() *StoredLogins) *storedUsers {
	return &storedUsers{cfg: cfg, current: current, isPassword: isPassword, turns: newHashTurns(),
		key: []byte(rand.Text()), accepted: map[credentialID]fingerprint{}}
}

// check implements httpauth.Config.Stored.
func (u *storedUsers) check(ctx context.Context, from netip.Addr, user, password string) (bool, error) {
	candidates, err := u.candidates(from, user)
	if err != nil || len(candidates) == 0 {
		return false, err
	}
	if u.remembers(candidates, password) {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, maxLoginWait)
	defer cancel()
	endTurn, ok := u.turns.take(ctx, from)
	if !ok {
		return false, errTooManyLogins
	}
	defer endTurn()

	// During the wait, the user may have changed, or another request may have logged in.
	if candidates, err = u.candidates(from, user); err != nil {
		return false, err
	}
	return u.remembers(candidates, password) || u.hash(candidates, password), nil
}

// candidates returns a credential for each mechanism that HTTP accepts, the user's own first. For a missing one, it
// returns one that matches no password, so that an unknown user takes as long as a wrong password.
func (u *storedUsers) candidates(from netip.Addr, user string) ([]candidate, error) {
	logins := u.current()
	if logins == nil {
		return nil, errUsersUnknown
	}

	_, isOverridden := u.cfg.Users()[user] // as for SASL, only the password of --user counts then
	var own, fake []candidate
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		if !u.isOffered(logins, from, mechanism) {
			continue
		}
		id := credentialID{mechanism, user}
		if c, exists := logins.Image.ScramCredential(mechanism, user); exists && !isOverridden {
			own = append(own, candidate{id, c})
		} else {
			fake = append(fake, candidate{id, metadata.ScramCredential{Salt: u.key, Iterations: sasl.ScramIterations}})
		}
	}
	return append(own, fake...), nil
}

// isOffered reports whether a Kafka client at an address can authenticate with a mechanism and no certificate.
func (u *storedUsers) isOffered(logins *StoredLogins, from netip.Addr, mechanism string) bool {
	layers := logins.Image.Layers(u.cfg.Static, u.cfg.NodeID, "")
	if !from.IsLoopback() && u.cfg.AllReachableListeners(layers.RequiresCertificate) {
		return false // a listener on loopback doesn't make a password enough on other machines
	}
	return slices.ContainsFunc(u.cfg.Listeners, func(l config.Listener) bool {
		server := logins.Servers[l.Name]
		return server != nil && server.Mechanism(mechanism) != nil && !layers.RequiresCertificate(l)
	})
}

// hash reports whether a candidate accepts the password, and remembers that. The caller must have the turn.
func (u *storedUsers) hash(candidates []candidate, password string) bool {
	started := time.Now()
	for _, c := range candidates {
		if u.isPassword(c.mechanism, password, c.credential) {
			u.remember(c, password)
			return true
		}
	}
	// Keep the turn for as long again, so that wrong passwords take at most half of one core.
	time.Sleep(time.Since(started))
	return false
}

func (u *storedUsers) remembers(candidates []candidate, password string) bool {
	return slices.ContainsFunc(candidates, func(c candidate) bool {
		got := u.fingerprint(c, password)
		u.mu.Lock()
		defer u.mu.Unlock()
		want, exists := u.accepted[c.credentialID]
		return exists && hmac.Equal(got[:], want[:])
	})
}

func (u *storedUsers) remember(c candidate, password string) {
	accepted := u.fingerprint(c, password)
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.accepted, c.credentialID)
	if len(u.accepted) >= maxRememberedLogins {
		for id := range u.accepted {
			delete(u.accepted, id)
			break
		}
	}
	u.accepted[c.credentialID] = accepted
}

// fingerprint covers the credential too, so one that is changed or deleted matches no remembered password.
func (u *storedUsers) fingerprint(c candidate, password string) fingerprint {
	credential := sha256.Sum256(c.credential.StoredKey) // of a fixed length, so that no password can stand in for it
	m := hmac.New(sha256.New, u.key)
	m.Write(credential[:])
	m.Write([]byte(password))
	return fingerprint(m.Sum(nil))
}
