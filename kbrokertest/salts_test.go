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

// saltOf begins a login by SCRAM, and returns the salt that the user seems to have.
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

// An unknown user has a salt like any other: always the same, on all brokers. Otherwise nobody had to log in to find
// out who exists.
func TestLogins_SASL_07_salts_give_no_user_away(t *testing.T) {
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
	testkit.Eventually(t, time.Minute, func() error { // brokers that have just met still hash passwords again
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
