package security

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// hashTime is how long a hash of countedUsers takes.
const hashTime = time.Millisecond

var serviceHost, floodingHost = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// countedUsers has a listener with both SCRAM mechanisms, and the user carol who has only SCRAM-SHA-512. Its hashes
// are counted, and take virtual time.
type countedUsers struct {
	*storedUsers
	image  atomic.Pointer[metadata.Image]
	hashes atomic.Int64
}

func withCountedUsers(t *testing.T, test func(*testing.T, *countedUsers)) {
	cfg := configtest.New(t, map[string]string{"user": "root:secret"})
	servers := map[string]*sasl.Server{cfg.Listeners[0].Name: {
		Mechanisms: []sasl.Mechanism{sasl.NewScram(sasl.ScramSHA256, nil), sasl.NewScram(sasl.ScramSHA512, nil)}}}
	synctest.Test(t, func(t *testing.T) {
		u := &countedUsers{}
		u.storedUsers = newStoredUsers(cfg, func() *StoredLogins { return &StoredLogins{u.image.Load(), servers} })
		u.isPassword = func(_, password string, c metadata.ScramCredential) bool {
			u.hashes.Add(1)
			time.Sleep(hashTime)
			return string(c.StoredKey) == "hash of "+password
		}
		u.setPassword(t, "secret")
		test(t, u)
	})
}

func (u *countedUsers) setPassword(t *testing.T, password string) {
	c := metadata.ScramCredential{Salt: []byte("salt"), StoredKey: []byte("hash of " + password),
		ServerKey: []byte("key"), Iterations: sasl.ScramIterations}
	change := metadata.AlterScramCredentials{Upsertions: []metadata.ScramUpsertion{
		{User: "carol", Mechanism: metadata.ScramMechanismNumber(sasl.ScramSHA512), Credential: c}}}
	empty := new(metadata.Image)
	img, _, err := empty.Apply(1, testkit.Must(change.Decide(empty, metadata.Env{})).Records)
	testkit.Check(t, err)
	u.image.Store(img)
}

func (u *countedUsers) expect(t *testing.T, from netip.Addr, user, password string, want bool) {
	if got, err := u.check(t.Context(), from, user, password); got != want || err != nil {
		t.Errorf("login of %s with %s: got %t, %v, want %t", user, password, got, err, want)
	}
}

func TestStoredUsers_a_login_costs_one_hash_however_many_requests_follow(t *testing.T) {
	withCountedUsers(t, func(t *testing.T, u *countedUsers) {
		var requests sync.WaitGroup
		for range 50 {
			requests.Go(func() { u.expect(t, serviceHost, "carol", "secret", true) })
		}
		requests.Wait()
		expect.Equal(t, "hashes for concurrent first requests", u.hashes.Load(), 1)

		u.expect(t, floodingHost, "carol", "wrong", false)
		u.hashes.Store(0)
		u.expect(t, serviceHost, "carol", "secret", true)
		expect.Equal(t, "hashes for the right password after a wrong one", u.hashes.Load(), 0)
	})
}

func TestStoredUsers_an_unknown_user_costs_as_much_as_a_wrong_password(t *testing.T) {
	withCountedUsers(t, func(t *testing.T, u *countedUsers) {
		for _, user := range []string{"carol", "nobody", "root"} {
			u.expect(t, serviceHost, user, "wrong", false)
			expect.Equal(t, "hashes for "+user, u.hashes.Swap(0), 2)
		}
	})
}

func TestStoredUsers_wrong_passwords_take_half_a_core_and_lock_nobody_out(t *testing.T) {
	withCountedUsers(t, func(t *testing.T, u *countedUsers) {
		const wrongPasswords, wrongTurn = 1000, 4 * hashTime // two hashes, and as long again
		started := time.Now()
		var requests sync.WaitGroup
		for range wrongPasswords {
			requests.Go(func() { u.expect(t, floodingHost, "carol", "wrong", false) })
		}
		synctest.Wait()

		u.expect(t, serviceHost, "carol", "secret", true)
		expect.Equal(t, "time of a first login from another host", time.Since(started), wrongTurn+hashTime)
		u.expect(t, floodingHost, "carol", "secret", true)
		expect.Equal(t, "time after a remembered login from that host", time.Since(started), wrongTurn+hashTime)

		requests.Wait()
		expect.Equal(t, "time of all requests", time.Since(started), wrongPasswords*wrongTurn+hashTime)
		expect.Equal(t, "hosts that are left", len(u.turns.hosts), 0)
	})
}

func TestStoredUsers_a_waiting_login_meets_the_latest_password_or_times_out(t *testing.T) {
	withCountedUsers(t, func(t *testing.T, u *countedUsers) {
		endTurn, _ := u.turns.take(t.Context(), floodingHost)
		for _, from := range []netip.Addr{serviceHost, floodingHost} {
			started := time.Now()
			_, err := u.check(t.Context(), from, "carol", "secret")
			expect.ErrorContains(t, "a login without a turn", err, "try again later")
			expect.Equal(t, "its wait", time.Since(started), maxLoginWait)
		}

		var request sync.WaitGroup
		request.Go(func() { u.expect(t, serviceHost, "carol", "secret", false) })
		synctest.Wait()
		u.setPassword(t, "changed")
		endTurn()
		request.Wait()
		expect.Equal(t, "hosts that are left", len(u.turns.hosts), 0)
	})
}

func TestStoredUsers_remember_a_limited_number_of_logins(t *testing.T) {
	withCountedUsers(t, func(t *testing.T, u *countedUsers) {
		for i := range maxRememberedLogins {
			u.remember(candidate{credentialID: credentialID{sasl.ScramSHA256, fmt.Sprint(i)}}, "secret")
		}
		u.expect(t, serviceHost, "carol", "secret", true)
		u.expect(t, serviceHost, "carol", "secret", true)
		expect.Equal(t, "hashes for one more user", u.hashes.Load(), 1)
		expect.Equal(t, "remembered logins", len(u.accepted), maxRememberedLogins)
	})
}
