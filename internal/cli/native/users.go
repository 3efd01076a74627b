package native

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// userChangeTimeout limits the wait until the broker reports a changed user. Kafka responds before that.
	userChangeTimeout = 30 * time.Second
	userChangeBackoff = 50 * time.Millisecond
)

var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

func (s *Session) userCommand() *cobra.Command {
	const passwordHelp = " The password applies to SCRAM-SHA-256 and SCRAM-SHA-512. It is read from --password-file or " +
		"standard input; on a terminal, the command prompts for it."
	cmd := &cobra.Command{Use: "user", Short: "List, create and delete SCRAM users, and change passwords",
		Args: cobra.NoArgs, RunE: s.withUsers(s.listUsers),
		Long: "Manage the SCRAM users that are stored in the cluster. Without a subcommand, list them. The users of a " +
			"broker's --user, --user-file and JAAS settings aren't among them.",
		Example: "  kbroker user\n  kbroker user create billing\n  kbroker acl allow billing read topic:orders"}
	list := &cobra.Command{Use: "list", Short: "List users", Example: "  kbroker user list --json", Args: cobra.NoArgs,
		RunE: cmd.RunE}

	var passwordFile string
	create := &cobra.Command{Use: "create USER", Short: "Create a user", Args: cobra.ExactArgs(1),
		PreRunE: checkNewUserName, // an error of Args would be reported as a wrong number of arguments
		Long:    "Create a user. The command fails if the user exists." + passwordHelp,
		Example: "  kbroker user create billing\n  kbroker user create billing --password-file billing.password",
		RunE: s.withUsers(func(ctx context.Context, users userStore, args []string) error {
			if err := s.setPassword(ctx, users, args[0], passwordFile, users.requireNew); err != nil {
				return err
			}
			s.printLine("Created user %s.", args[0])
			return s.report("created", args)
		})}
	passwd := &cobra.Command{Use: "passwd USER", Short: "Change a user's password", Args: cobra.ExactArgs(1),
		Long:    "Change the password of an existing user. Open connections stay authenticated." + passwordHelp,
		Example: "  kbroker user passwd billing < billing.password",
		RunE: s.withUsers(func(ctx context.Context, users userStore, args []string) error {
			if err := s.setPassword(ctx, users, args[0], passwordFile, users.requireExisting); err != nil {
				return err
			}
			s.printLine("Changed the password of user %s.", args[0])
			return s.report("changed", args)
		})}
	for _, c := range []*cobra.Command{create, passwd} {
		c.Flags().StringVar(&passwordFile, "password-file", "", "Read the user's new password from this `FILE`.")
	}

	remove := &cobra.Command{Use: "delete USER", Short: "Delete a user", Args: cobra.ExactArgs(1),
		Long: "Delete a user's passwords. Open connections stay authenticated, and the user's ACLs and quotas remain. " +
			"To cut off a running client, delete its ACLs too. If the broker's --user or --user-file has the same user, " +
			"that password keeps working.",
		Example: "  kbroker user delete billing", RunE: s.withUsers(s.deleteUser)}
	cmd.AddCommand(list, create, passwd, remove)
	return cmd
}

// checkNewUserName rejects NAME:PASSWORD before it is sent anywhere. The error doesn't repeat it.
func checkNewUserName(_ *cobra.Command, args []string) error {
	if strings.Contains(args[0], ":") {
		return errors.New("a user's name must not contain a colon. Pass only the name; the command reads the password " +
			"from --password-file, standard input or a prompt")
	}
	return nil
}

// withUsers runs a function with the cluster's users.
func (s *Session) withUsers(do func(context.Context, userStore, []string) error) func(*cobra.Command, []string) error {
	return s.withClient(func(ctx context.Context, args []string) error {
		cluster, err := s.admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if cluster.Controller < 0 {
			return errors.New("the cluster has no controller. Try again when 'kbroker cluster status' shows one")
		}
		return do(ctx, userStore{s.client.Broker(int(cluster.Controller))}, args)
	})
}

func (s *Session) listUsers(ctx context.Context, users userStore, _ []string) error {
	found, err := users.describe(ctx)
	if err != nil {
		return err
	}
	type user struct {
		Name       string   `json:"name"`
		Mechanisms []string `json:"mechanisms"`
	}
	all, rows := []user{}, [][]string{{"USER", "MECHANISMS"}}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		u := user{Name: name}
		for _, mechanism := range slices.Sorted(maps.Keys(found[name])) {
			u.Mechanisms = append(u.Mechanisms, mechanism.String())
		}
		all = append(all, u)
		rows = append(rows, []string{name, strings.Join(u.Mechanisms, ",")})
	}
	if len(all) == 0 && !s.asJSON {
		s.printLine("No stored users.")
		return nil
	}
	return s.show(all, rows)
}

// setPassword reads a password, and stores it for both mechanisms if require accepts the user.
func (s *Session) setPassword(ctx context.Context, users userStore, name, passwordFile string,
	require func(context.Context, string) (credentials, error)) error {
	if _, err := require(ctx, name); err != nil {
		return err
	}
	password, err := s.readPassword(ctx, name, passwordFile)
	if err != nil {
		return err
	}
	// Check again, because typing takes time, and Kafka has no request that only creates or only changes a user.
	before, err := require(ctx, name)
	if err != nil {
		return err
	}

	for i, mechanism := range scramMechanisms {
		err := users.upsert(ctx, name, mechanism, password, max(before[mechanism], sasl.ScramIterations))
		if err != nil && i > 0 {
			return fmt.Errorf("user %s has the new password for %s, but setting it for %s failed: %w. Run 'kbroker user "+
				"passwd %[1]s' to set both", name, scramMechanisms[0], mechanism, err)
		}
		if err != nil {
			return fmt.Errorf("cannot set the password of user %s: %w", name, err)
		}
	}
	return users.await(ctx, name, len(scramMechanisms))
}

func (s *Session) deleteUser(ctx context.Context, users userStore, args []string) error {
	name := args[0]
	before, err := users.requireExisting(ctx, name)
	if err != nil {
		return err
	}
	for _, mechanism := range slices.Sorted(maps.Keys(before)) {
		request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		request.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: int8(mechanism)}}
		if err := users.alter(ctx, request); err != nil {
			return fmt.Errorf("cannot delete the %s password of user %s: %w", mechanism, name, err)
		}
	}
	if err := users.await(ctx, name, 0); err != nil {
		return err
	}
	s.printLine("Deleted the stored user %s.", name)
	return s.reportDeleted(args)
}

// credentials has the iteration count for each of a user's mechanisms.
type credentials map[kadm.ScramMechanism]int32

// userStore reads and changes SCRAM users. All its requests go to one broker, whose connection stays authenticated
// while users change their own password. Kafka accepts only one change for each user in a request.
type userStore struct{ broker kmsg.Requestor }

// describe returns those of the named users that exist, or all users.
func (u userStore) describe(ctx context.Context, names ...string) (map[string]credentials, error) {
	request := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range names {
		request.Users = append(request.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	response, err := request.RequestWith(ctx, u.broker)
	if err == nil {
		err = userError(response.ErrorCode, response.ErrorMessage, "describe")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot describe users: %w", err)
	}

	found := map[string]credentials{}
	for _, r := range response.Results {
		if r.ErrorCode == kerr.ResourceNotFound.Code {
			continue
		}
		if err := userError(r.ErrorCode, r.ErrorMessage, "describe"); err != nil {
			return nil, fmt.Errorf("cannot describe user %s: %w", r.User, err)
		}
		found[r.User] = credentials{}
		for _, c := range r.CredentialInfos {
			found[r.User][kadm.ScramMechanism(c.Mechanism)] = c.Iterations
		}
	}
	return found, nil
}

func (u userStore) requireNew(ctx context.Context, name string) (credentials, error) {
	found, err := u.describe(ctx, name)
	if len(found[name]) > 0 {
		return nil, fmt.Errorf("user %s already exists. To change the password, run 'kbroker user passwd %[1]s'", name)
	}
	return nil, err
}

func (u userStore) requireExisting(ctx context.Context, name string) (credentials, error) {
	found, err := u.describe(ctx, name)
	if err == nil && len(found[name]) == 0 {
		return nil, fmt.Errorf("user %s doesn't exist in the cluster's metadata. Run 'kbroker user' to list the stored "+
			"users. For a user of the broker's --user or --user-file, change that setting", name)
	}
	return found[name], err
}

func (u userStore) upsert(ctx context.Context, name string, mechanism kadm.ScramMechanism, password string,
	iterations int32) error {
	salt := []byte(strings.ToLower(rand.Text())) // like the salts of Kafka's tools, and those that unknown users get
	salted, err := sasl.SaltedPassword(mechanism.String(), password, salt, int(iterations))
	if err != nil {
		return err
	}
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	request.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: name, Mechanism: int8(mechanism),
		Iterations: iterations, Salt: salt, SaltedPassword: salted}}
	return u.alter(ctx, request)
}

func (u userStore) alter(ctx context.Context, request *kmsg.AlterUserSCRAMCredentialsRequest) error {
	response, err := request.RequestWith(ctx, u.broker)
	if err != nil {
		return err
	}
	if len(response.Results) != 1 {
		return fmt.Errorf("the broker returned %d results for one change", len(response.Results))
	}
	return userError(response.Results[0].ErrorCode, response.Results[0].ErrorMessage, "alter")
}

// await waits until the broker reports that a user has this number of mechanisms.
func (u userStore) await(ctx context.Context, name string, mechanisms int) error {
	for deadline := time.Now().Add(userChangeTimeout); ; {
		found, err := u.describe(ctx, name)
		switch {
		case err != nil:
			return fmt.Errorf("the broker accepted the change of user %s, but checking it failed: %w", name, err)
		case len(found[name]) == mechanisms:
			return nil
		case time.Now().After(deadline) || !wake.Sleep(ctx, userChangeBackoff):
			return fmt.Errorf("the broker accepted the change of user %s, but doesn't report it yet. Check it with "+
				"'kbroker user'", name)
		}
	}
}

// userError returns the error of a response about users, or nil. operation is what the request needs on the cluster.
func userError(code int16, message *string, operation string) error {
	if code == kerr.ClusterAuthorizationFailed.Code {
		return fmt.Errorf("you aren't authorized. An administrator can allow it with 'kbroker acl allow USER %s cluster'",
			operation)
	}
	return kafkaclient.ResponseError(code, message)
}
