package metadata

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The upload of a stopped process's claim may complete long after its successor has started to renew its own.
func TestClaimRemoteStore_keeps_the_last_token_of_recent_processes(t *testing.T) {
	img := adminImage(t, 1)
	claim := func(process string, times int) {
		for n := range times {
			decision := testkit.Must(ClaimRemoteStore{Token: fmt.Sprint(process, "-", n)}.Decide(img, adminEnv()))
			next, _, err := img.Apply(img.Index+1, decision.Records)
			expect.RequireNoError(t, "applying the claim", err)
			img = next
		}
	}

	claim("first", 3)
	claim("second", 3*recentClaims)
	tokens := img.RemoteStoreClaims()
	expect.Equal(t, "the oldest token", tokens[0], "first-2")
	expect.Equal(t, "the latest token", tokens[len(tokens)-1], fmt.Sprint("second-", 3*recentClaims-1))
	expect.Equal(t, "number of tokens", len(tokens), recentClaims+2)

	for n := range recentClaims {
		claim(fmt.Sprint("later", n), 2)
	}
	expect.Equal(t, "the first process is kept after many others", slices.Contains(img.RemoteStoreClaims(), "first-2"),
		false)
}
