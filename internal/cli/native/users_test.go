package native_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const asAdmin = " --user admin:secret"

func withUsers(t *testing.T, opts ...kbrokertest.Option) shell {
	opts = append(opts, kbrokertest.Flag("user", "admin:secret"),
		kbrokertest.Set("connection.failed.authentication.delay.ms", "0"))
	return shell{t, kbrokertest.Start(t, opts...).Addr()}
}

// logsIn checks with both mechanisms whether a password is accepted.
func (s shell) logsIn(login string, want bool) {
	s.t.Helper()
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		_, err := s.run("", "topic", "--user", login, "--mechanism", mechanism)
		if (err == nil) != want {
			s.t.Errorf("%s with %s: got %v, want success: %t", login, mechanism, err, want)
		}
	}
}

func TestUser_is_created_changed_and_deleted_for_both_mechanisms(t *testing.T) {
	t.Parallel()
	s := withUsers(t)
	s.want("", "user"+asAdmin, "No stored users.")
	s.want(" pä: ss\r\n", "user create billing"+asAdmin, "Created user billing.")
	s.logsIn("billing: pä: ss", true)
	s.want("", "user list"+asAdmin, "billing  SCRAM-SHA-256,SCRAM-SHA-512")
	s.want("", "user list --json"+asAdmin, `[{"name":"billing","mechanisms":["SCRAM-SHA-256","SCRAM-SHA-512"]}]`)

	file := testkit.TempFile(t, "password", "\ufeffsecond\n")
	s.want("ignored", "user passwd billing --json --password-file "+file+asAdmin, `{"changed":["billing"]}`)
	s.logsIn("billing: pä: ss", false)
	s.logsIn("billing:second", true)

	// The first of the two requests already replaces the password with which the command has logged in.
	s.want("third", "user passwd billing --user billing:second", "Changed the password of user billing.")
	s.logsIn("billing:third", true)
	s.want("", "user delete billing --user billing:third", "Deleted the stored user billing.")
	s.logsIn("billing:third", false)
	s.want("", "user --json"+asAdmin, "[]")
}

func TestUser_rejects_bad_input_and_changes_nothing(t *testing.T) {
	t.Parallel()
	s := withUsers(t, kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kbrokertest.Set("super.users", "User:admin"))
	s.want("first", "user create billing"+asAdmin)
	for _, c := range []struct{ input, line, want string }{
		{"", "user", "to log in, pass --user"},
		{"xyzzy", "user create billing" + asAdmin, "already exists. To change the password"},
		{"xyzzy", "user passwd nobody" + asAdmin, "user nobody doesn't exist"},
		{"", "user delete nobody" + asAdmin, "user nobody doesn't exist"},
		{"xyzzy", "user create admin" + asAdmin, "--user-file"},
		{"xyzzy", "user passwd admin" + asAdmin, "--user-file"},
		{"\n", "user passwd billing" + asAdmin, "from standard input is empty"},
		{"xyzzy\nxyzzy\n", "user create new" + asAdmin, "several lines"},
		{"xyzzy\xe4\n", "user create new" + asAdmin, "isn't valid UTF-8"},
		{"", "user passwd billing --password-file " + testkit.TempFile(t, "latin1", "xyzzy\xe4") + asAdmin, "UTF-8"},
		{"xyzzy \r\n", "user create new" + asAdmin, "prompt, which accepts it"},
		{"", "user passwd billing --password-file " + testkit.TempFile(t, "space", "xyzzy ") + asAdmin, "ends in a space"},
		{"other", "user create new:xyzzy" + asAdmin, "must not contain a colon"},
		{strings.Repeat("xyzzy", 1<<18), "user create new" + asAdmin, "more than 1 MiB"},
		{"xyzzy", "user create new --password-file " + t.TempDir() + "/missing" + asAdmin, "--password-file"},
		{"xyzzy", "user create new --user billing:first", "acl allow USER describe cluster"},
	} {
		_, err := s.run(c.input, strings.Fields(c.line)...)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "xyzzy") {
			t.Errorf("kbroker %s: got %v, want %q, without the password", c.line, err, c.want)
		}
	}
	s.prints("user"+asAdmin, "USER     MECHANISMS\nbilling  SCRAM-SHA-256,SCRAM-SHA-512\n")
	s.logsIn("billing:first", true)
}

func TestUser_that_another_tool_created_with_one_mechanism_is_changed_and_deleted(t *testing.T) {
	t.Parallel()
	s := withUsers(t)
	client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(s.broker),
		kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha256Mechanism())))
	defer client.Close()
	admin := kadm.NewClient(client)
	testkit.Must(admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "kept", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: "old"},
		{User: "gone", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "old"},
		{User: "with:colon", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "old"}}))

	s.rejected("user create kept"+asAdmin, "already exists")
	s.want("new", "user passwd kept"+asAdmin)
	s.want("", "user delete gone"+asAdmin)
	s.want("new", "user passwd with:colon"+asAdmin)
	s.want("", "user delete with:colon"+asAdmin)

	s.logsIn("kept:new", true)
	described := testkit.Must(admin.DescribeUserSCRAMs(t.Context()))
	expect.Equal(t, "the number of users", len(described), 1)
	expect.Equal(t, "the credentials", described["kept"].CredInfos,
		[]kadm.CredInfo{{Mechanism: kadm.ScramSha256, Iterations: 4096}, {Mechanism: kadm.ScramSha512, Iterations: 8192}})
}

func TestUser_that_the_brokers_flags_also_define_loses_only_its_stored_password(t *testing.T) {
	t.Parallel()
	dir := kbrokertest.Dir(t.TempDir())
	t.Run("before a restart", func(t *testing.T) { withUsers(t, dir).want("stored", "user create alice"+asAdmin) })
	s := shell{t, kbrokertest.Start(t, dir, kbrokertest.Flag("user", "admin:secret", "alice:of-flag")).Addr()}

	s.want("", "user delete alice"+asAdmin, "Deleted the stored user alice.")

	s.want("", "user"+asAdmin, "No stored users.")
	s.logsIn("alice:of-flag", true)
}
