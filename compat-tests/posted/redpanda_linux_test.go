package posted

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRedpanda_with_SASL_authorizes_only_superusers_without_ACLs(t *testing.T) {
	e := sharedEngine(t)
	for file, c := range map[string]struct {
		address string
		users   map[string]error
	}{
		"redpanda-logins.yml":     {"localhost:19092", map[string]error{"app": kerr.TopicAuthorizationFailed}},
		"redpanda-superusers.yml": {"redpanda:9092", map[string]error{"app": kerr.TopicAuthorizationFailed, "ops": nil}},
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			p := e.up(t, file)
			if last := p.containers[0].await(t); last != "" {
				t.Fatalf("the broker isn't ready: %s", last)
			}

			admin := client{address: c.address, login: "SCRAM-SHA-256 admin admin-secret"}
			for user, want := range c.users {
				admin.createUser(t, p, user, "user-secret")
				created := client{address: c.address, login: "SCRAM-SHA-256 " + user + " user-secret"}
				expect.ErrorIs(t, "user "+user, created.work(t, p), want)
			}
		})
	}
}

// createUser adds a user of SCRAM-SHA-256.
func (c client) createUser(t *testing.T, p *project, user, password string) {
	t.Helper()
	cl, err := c.connect(p)
	testkit.Check(t, err)
	defer cl.Close()
	altered, err := kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: user, Password: password, Mechanism: kadm.ScramSha256, Iterations: 4096}})
	testkit.Check(t, errors.Join(err, altered.Error()))
}
