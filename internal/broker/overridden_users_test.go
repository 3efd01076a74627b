package broker

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStaticUsers_their_stored_password_is_named_at_startup_and_can_be_deleted(t *testing.T) {
	const warning = "a user of --user or --user-file also has a stored password, which applies if the user is removed " +
		"from there; delete it with kbroker user delete"
	onDisk := brokerSettings{"data-dir": t.TempDir()}
	withAlice := brokerSettings{"user": "root:secret alice:new"}

	b := startExposed(t, withRoot, onDisk)
	b.store(t, sasl.ScramSHA256, "alice", "old")
	b.store(t, sasl.ScramSHA256, "bob", "secret")
	testkit.Check(t, b.Stop())

	b = startExposed(t, withRoot, onDisk, withAlice)
	expect.Equal(t, "the users that are named", b.lines.Take(warning), []string{"user=alice"})
	expect.Equal(t, "status of the stored password", b.loginStatus(t, "alice:old"), http.StatusUnauthorized)

	admin := kadm.NewClient(b.rootClient(t))
	deletion := []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}
	alter := func(upsertions ...kadm.UpsertSCRAM) error {
		return testkit.Must(admin.AlterUserSCRAMs(t.Context(), deletion, upsertions))["alice"].Err
	}
	replacement := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "other"}
	expect.ErrorIs(t, "a deletion together with a new password", alter(replacement), kerr.UnacceptableCredential)
	testkit.Check(t, alter())
	expect.ErrorIs(t, "a second deletion", alter(), kerr.UnacceptableCredential)
	expect.Equal(t, "status of the flag's password", b.loginStatus(t, "alice:new"), http.StatusOK)
	testkit.Check(t, b.Stop())

	b = startExposed(t, withRoot, onDisk, withAlice)
	expect.Equal(t, "the users that are named after the deletion", b.lines.Take(warning), nil)
	testkit.Check(t, b.Stop())

	b = startExposed(t, withRoot, onDisk)
	expect.Equal(t, "status after leaving the flag", b.loginStatus(t, "alice:old"), http.StatusUnauthorized)
	expect.Equal(t, "status of another stored user", b.loginStatus(t, "bob:secret"), http.StatusOK)
}
