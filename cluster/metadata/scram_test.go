package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var someCredential = ScramCredential{Salt: []byte("1a2b3c"), StoredKey: []byte{0, 1, 254, 255},
	ServerKey:  []byte("server"),
	Iterations: 4096}

func alterScram(t *testing.T, img *Image, op AlterScramCredentials) (*Image, []ScramResult) {
	t.Helper()
	d, err := op.Decide(img, adminEnv())
	testkit.Check(t, err)
	if len(d.Records) > 0 {
		img, _ = mustApply(t, img, d.Records...)
	}
	return img, d.Result.([]ScramResult)
}

func TestScram_credentials_are_stored_as_released_versions_store_them(t *testing.T) {
	d, err := AlterScramCredentials{Upsertions: []ScramUpsertion{
		{"alice", 1, someCredential}, {"CN=Zoë,O=x y", 2, someCredential},
	}}.Decide(adminImage(t, 1), adminEnv())
	testkit.Check(t, err)
	var text strings.Builder
	for _, r := range d.Records {
		c := r.(ConfigRecord)
		fmt.Fprintf(&text, "%d|%s|%s|%s\n", c.Resource.Type, c.Resource.Name, c.Key, *c.Value)
	}
	img := adminImage(t, 1)
	for line := range strings.Lines(string(released.Form(t, "scram-credentials.txt", []byte(text.String())))) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "|")
		img, _ = mustApply(t, img, ConfigRecord{Resource: resourceScram.named(f[1]), Key: f[2], Value: &f[3]})
	}
	for user, mechanism := range map[string]string{"alice": "SCRAM-SHA-256", "CN=Zoë,O=x y": "SCRAM-SHA-512"} {
		got, ok := img.ScramCredential(mechanism, user)
		expect.Equal(t, user+" has a credential for "+mechanism, ok, true)
		expect.Equal(t, "credential of "+user, got, someCredential)
	}
}

func TestScram_SASL_08_a_user_may_have_both_mechanisms(t *testing.T) {
	img := adminImage(t, 1)
	for n := range int8(2) {
		var results []ScramResult
		img, results = alterScram(t, img,
			AlterScramCredentials{Upsertions: []ScramUpsertion{{"alice", n + 1, someCredential}}})
		expect.RequireEqual(t, fmt.Sprint("results for mechanism ", n+1), results, []ScramResult{{User: "alice"}})
	}
	expect.Equal(t, "mechanisms", img.ScramMechanisms("alice"), []ScramMechanism{{1, 4096}, {2, 4096}})

	img, _ = alterScram(t, img, AlterScramCredentials{Deletions: []ScramDeletion{{"alice", 1}}})
	expect.Equal(t, "mechanisms after one deletion", img.ScramMechanisms("alice"), []ScramMechanism{{2, 4096}})

	img, _ = alterScram(t, img, AlterScramCredentials{Deletions: []ScramDeletion{{"alice", 2}}})
	expect.Equal(t, "users after both deletions", slices.Collect(img.ScramUsers()), nil)
}

func TestScram_ADM_03_invalid_requests_are_rejected_and_change_nothing(t *testing.T) {
	few, many := someCredential, someCredential
	few.Iterations, many.Iterations = 4095, 16385
	img, _ := alterScram(t, adminImage(t, 1),
		AlterScramCredentials{Upsertions: []ScramUpsertion{{"alice", 1, someCredential}}})
	for _, c := range []struct {
		name string
		op   AlterScramCredentials
		want *kerr.Error
	}{
		{"no name", AlterScramCredentials{Upsertions: []ScramUpsertion{{"", 1, someCredential}}},
			kerr.UnacceptableCredential},
		{"mechanism 0", AlterScramCredentials{Upsertions: []ScramUpsertion{{"a", 0, someCredential}}},
			kerr.UnsupportedSaslMechanism},
		{"mechanism 3", AlterScramCredentials{Deletions: []ScramDeletion{{"alice", 3}}}, kerr.UnsupportedSaslMechanism},
		{"few iterations", AlterScramCredentials{Upsertions: []ScramUpsertion{{"a", 1, few}}}, kerr.UnacceptableCredential},
		{"many iterations", AlterScramCredentials{Upsertions: []ScramUpsertion{{"a", 1, many}}}, kerr.UnacceptableCredential},
		{"none to delete", AlterScramCredentials{Deletions: []ScramDeletion{{"alice", 2}}}, kerr.ResourceNotFound},
		{"a user twice", AlterScramCredentials{Deletions: []ScramDeletion{{"alice", 1}},
			Upsertions: []ScramUpsertion{{"alice", 2, someCredential}}}, kerr.DuplicateResource},
	} {
		t.Run(c.name, func(t *testing.T) {
			after, results := alterScram(t, img, c.op)
			expect.RequireEqual(t, "results", len(results), 1)
			checkAPIError(t, "AlterScramCredentials", results[0].Err, c.want, "")
			if after != img {
				t.Error("records of the rejected request: got some, want none")
			}
		})
	}
}

func TestScram_credentials_are_hidden(t *testing.T) {
	op := AlterScramCredentials{Upsertions: []ScramUpsertion{{"alice", 1, someCredential}}}
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		if text := fmt.Sprintf(format, op); !strings.Contains(text, "[hidden]") || strings.Contains(text, "server") {
			t.Errorf("request printed with %s: got %s, want [hidden] in place of the keys", format, text)
		}
	}
}
