package kbrokertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// saltOf starts a SCRAM exchange and returns the salt that the broker reports for the user.
func saltOf(t *testing.T, address, user string) string {
	t.Helper()
	c := testkit.Dial(t, address)
	defer c.Close()
	testkit.Check(t, c.SetDeadline(time.Now().Add(time.Minute)))
	ask := func(r kmsg.Request) kmsg.Response {
		answer, err := testkit.Exchange(c, r)
		testkit.Check(t, err)
		return answer
	}
	begin := kmsg.NewPtrSASLHandshakeRequest()
	begin.Version, begin.Mechanism = 1, sasl.ScramSHA256
	ask(begin)
	first := kmsg.NewPtrSASLAuthenticateRequest()
	first.Version, first.SASLAuthBytes = 1, []byte("n,,n="+user+",r=nonce")
	said := string(ask(first).(*kmsg.SASLAuthenticateResponse).SASLAuthBytes)
	_, salt, _ := strings.Cut(said, ",s=")
	salt, _, _ = strings.Cut(salt, ",")
	if salt == "" {
		t.Fatalf("%s has no salt: %q", user, said)
	}
	return salt
}

// An unknown user gets a salt like any other user: stable and identical on all brokers. Otherwise an unauthenticated
// client could find out which users exist.
func TestAuthentication_SASL_07_salts_do_not_reveal_which_users_exist(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Flag("user", "alice:secret"))
	salts := func() string {
		t.Helper()
		var all []string
		for _, address := range c.Addrs() {
			all = append(all, saltOf(t, address, "alice")+" "+saltOf(t, address, "nobody"))
		}
		return strings.Join(all, "\n")
	}
	var want string
	// A broker that has just joined may not have the registration of broker 1 yet, from which salts are derived.
	testkit.Eventually(t, time.Minute, func() error {
		want = salts()
		if len(slices.Compact(strings.Split(want, "\n"))) > 1 {
			return fmt.Errorf("the salts of alice and nobody are\n%s", want)
		}
		return nil
	})
	c.Stop(1)
	c.Start(1)
	if again := salts(); again != want {
		t.Errorf("after a restart the salts are\n%s, they were\n%s", again, want)
	}
}
