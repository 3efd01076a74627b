package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func tokenEnv(nowMillis int64) Env {
	env := adminEnv()
	env.NowMillis = nowMillis
	return env
}

func TestTokens_are_stored_as_released_versions_store_them(t *testing.T) {
	op := CreateToken{Owner: "User:alice", Requester: "User:CN=b:c,O=d", Renewers: []string{"User:e f", "User:g"},
		LifeMillis: 7000, RenewMillis: 1000}
	d, err := op.Decide(adminImage(t, 1), tokenEnv(100))
	testkit.Check(t, err)
	var text strings.Builder
	for _, r := range d.Records {
		c := r.(ConfigRecord)
		fmt.Fprintf(&text, "%d %s %s %q\n", c.Resource.Type, c.Resource.Name, c.Key, *c.Value)
	}
	released.Form(t, "delegation-token.txt", []byte(text.String()))
	made, img := decideAt[Token](t, adminImage(t, 1), tokenEnv(100), op)
	got, _ := img.Token(made.ID)
	released.Same(t, "delegation-token.txt", got, Token{ID: made.ID, Owner: op.Owner, Requester: op.Requester,
		Renewers: op.Renewers, IssuedMillis: 100, ExpiresMillis: 1100, MaxMillis: 7100})
}

func TestTokens_DTOK_04_only_the_owner_or_a_renewer_changes_the_expiry(t *testing.T) {
	made, img := decideAt[Token](t, adminImage(t, 1), tokenEnv(0),
		CreateToken{Owner: "User:alice", Requester: "User:alice", Renewers: []string{"User:bob"}, LifeMillis: 100,
			RenewMillis: 50})
	for _, c := range []struct {
		name    string
		now     int64
		op      ChangeToken
		expires int64
		refused *kerr.Error
	}{
		{"its owner", 10, ChangeToken{made.ID, "User:alice", 20}, 30, nil},
		{"a renewer", 10, ChangeToken{made.ID, "User:bob", 60}, 70, nil},
		{"never beyond its end", 10, ChangeToken{made.ID, "User:bob", 1 << 62}, 100, nil},
		{"somebody else", 10, ChangeToken{made.ID, "User:eve", 20}, 0, kerr.DelegationTokenOwnerMismatch},
		{"too late", 51, ChangeToken{made.ID, "User:alice", 20}, 0, kerr.DelegationTokenExpired},
		{"an unknown token", 10, ChangeToken{"x", "User:alice", 20}, 0, kerr.DelegationTokenNotFound},
		{"at once, though it has ended", 51, ChangeToken{made.ID, "User:alice", -1}, 51, nil},
		{"at once, by somebody else", 10, ChangeToken{made.ID, "User:eve", -1}, 0, kerr.DelegationTokenOwnerMismatch},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.refused != nil {
				_, err := c.op.Decide(img, tokenEnv(c.now))
				expect.ErrorIs(t, "ChangeToken", err, c.refused)
				return
			}

			expires, next := decideAt[int64](t, img, tokenEnv(c.now), c.op)
			after, exists := next.Token(made.ID)
			expect.Equal(t, "expiry in the response", expires, c.expires)
			expect.Equal(t, "the token exists", exists, c.op.Millis >= 0)
			if exists {
				expect.Equal(t, "stored expiry", after.ExpiresMillis, expires)
			}
		})
	}

	for now, left := range map[int64]bool{50: true, 51: false} {
		d, err := RemoveExpiredTokens{}.Decide(img, tokenEnv(now))
		testkit.Check(t, err)
		next, _ := mustApply(t, img, d.Records...)
		_, exists := next.Token(made.ID)
		expect.Equal(t, fmt.Sprintf("the token exists after RemoveExpiredTokens at %d", now), exists, left)
		expect.Equal(t, fmt.Sprintf("ExpiredTokens(%d) finds any", now), img.ExpiredTokens(now) > 0, !left)
		if !left {
			expect.Equal(t, "stored tokens after the removal", next.namesOf(resourceToken), nil)
		}
	}
}
