package native_test

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/cli/native"
	"github.com/kbroker/kbroker/kbrokertest"
)

// shell runs commands against one broker.
type shell struct {
	t      *testing.T
	broker string
}

func (s shell) run(input string, args ...string) (string, error) {
	s.t.Helper()
	if args[0] != "schema" {
		args = append(args, "--broker", s.broker)
	}
	return s.execute(input, args...)
}

// execute runs a command line as it is.
func (s shell) execute(input string, args ...string) (string, error) {
	s.t.Helper()
	return s.executeWith(s.t.Context(), io.Discard, input, args...)
}

// notices runs a command that must succeed, and returns its standard error.
func (s shell) notices(line string) string {
	s.t.Helper()
	var errOut strings.Builder
	if _, err := s.executeWith(s.t.Context(), &errOut, "", strings.Fields(line+" -b "+s.broker)...); err != nil {
		s.t.Fatalf("kbroker %s: %v", line, err)
	}
	return errOut.String()
}

func (s shell) executeWith(ctx context.Context, errOut io.Writer, input string, args ...string) (string, error) {
	return s.executeOn(ctx, errOut, strings.NewReader(input), args...)
}

func (s shell) executeOn(ctx context.Context, errOut io.Writer, in io.Reader, args ...string) (string, error) {
	var out bytes.Buffer
	commands, ofConfig := native.Commands(in, &out)
	root, settings := &cobra.Command{SilenceErrors: true, SilenceUsage: true}, &cobra.Command{Use: "config"}
	settings.AddCommand(ofConfig...)
	root.AddCommand(append(commands, settings)...)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(errOut)
	err := root.ExecuteContext(ctx)
	return out.String(), err
}

// want runs a command, whose output must contain all the given substrings.
func (s shell) want(input, line string, parts ...string) {
	s.t.Helper()
	out, err := s.run(input, strings.Fields(line)...)
	if err != nil {
		s.t.Fatalf("kbroker %s: %v", line, err)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.t.Errorf("%s prints\n%s\nwithout %q", line, out, part)
		}
	}
}

// rejected runs a command, whose error must contain all the given substrings.
func (s shell) rejected(line string, parts ...string) {
	s.t.Helper()
	_, err := s.run("", strings.Fields(line)...)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			s.t.Errorf("%s: error %v, want %q", line, err, part)
		}
	}
}

func TestCommands_cover_the_lifecycle_of_a_topic(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	s.want("", "topic", "No topics.")
	s.want("", "topic create orders -p 2 -s retention.ms=-1", "Created topic orders with 2 partitions.")
	s.want("", "produce orders one two --key k")
	s.want("{\"key\":\"k\",\"value\":\"three\",\"headers\":[{\"name\":\"h\",\"value\":\"1\"}]}\n", "produce orders --json")
	s.want("\ufeffk=four\r\nk=five\r\n\r\n", "produce orders --key-separator =")
	s.want("", "topic list", "orders  2           1         5")
	s.want("", "topic show orders --json", `"records":5`, `"retention.ms":"-1"`)
	s.want("", "consume orders", "k\tone\nk\ttwo\nk\tthree\nk\tfour\nk\tfive\n")
	s.want("", "consume orders --from -1 --json", `"value":"five"`, `"offset":4`)
	s.want("", "consume orders -n 2 -g billing", "one", "two")
	s.want("", "group", "billing", "classic", "Empty")
	s.want("", "group show billing --json", `"lag":3`)
	s.want("", "group move billing orders --to end --json", `"lag":0`)
	s.want("", "config set topic orders retention.ms=5000")
	s.want("", "config show topic orders", "retention.ms  5000")
	s.want("", "config unset topic orders retention.ms")
	s.want("", "config show topic orders", "No dynamic configs are set")
	s.want("", "topic grow orders -p 3")
	s.want("", "topic list --json", `"partitions":3`)
	s.want("", "group delete billing", "Deleted group billing.")
	s.want("", "topic delete orders", "Deleted topic orders.")
}

func TestGroup_lag_includes_partitions_without_a_committed_offset(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	s.want("", "group move billing orders --create")
	s.want("", "topic grow orders -p 2")
	b.Produce(t, "orders", kbrokertest.NewRecord{Partition: new(int32(1)), Value: []byte("a")})
	s.want("", "group show billing", "lag 1.")
}

func TestProduce_reports_where_it_failed(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	_, err := s.run("a=1\n\nb=2\nc\n", "produce", "orders", "--key-separator", "=")
	if err == nil || err.Error() != `line 4: the key separator "=" is missing in "c" (produced 2 records before the error)` {
		t.Errorf("error %v", err)
	}
	_, err = s.run("a\n"+strings.Repeat("x", 2_000_000), "produce", "orders")
	if err == nil || !strings.HasPrefix(err.Error(), "line 2: MESSAGE_TOO_LARGE") ||
		!strings.HasSuffix(err.Error(), " (produced 1 other record)") {
		t.Errorf("error %v", err)
	}
}

func TestProduce_sends_what_the_topic_allows(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	s.want("", "topic create large -s max.message.bytes=3000000")
	s.want(strings.Repeat("x", 2_000_000), "produce large")
	s.want("", "topic create small -s max.message.bytes=2000")
	s.want(strings.Repeat("a line\n", 5000), "produce small")
	s.want("", "topic", "large  1           1         1", "small  1           1         5000")
}

func TestCommands_errors_suggest_a_fix(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()}
	s.rejected("topic show Orders", "did you mean orders?")
	s.rejected("topic delete nothing", "Run 'kbroker topic' to list the topics")
	s.rejected("topic create orders", "already exists")
	s.rejected("topic grow nothing -p 2", "Run 'kbroker topic' to list the topics")
	s.rejected("topic grow orders", "partitions")
	s.rejected("topic create new -s retention.ms", "NAME=VALUE")
	s.rejected("consume orders --from yesterday", "use start, end")
	s.rejected("consume orders -p 9", "its partitions are 0 to 0")
	s.rejected("group show nobody", "Run 'kbroker group' to list the groups")
	s.rejected("config show pizza", "must be 'topic NAME'")
	s.rejected("config set topic orders no.such.setting=1", "no.such.setting")
	for _, line := range []string{"acl", "acl allow alice read topic:a", "acl delete alice read topic:a"} {
		s.rejected(line, "no authorizer", "--set authorizer.class.name=org.apache.kafka", "super.users")
	}
	s.rejected("acl allow alice read orders", "must be topic:NAME")
}

func TestACL_creates_and_deletes_ACLs(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("authorizer.class.name",
		"org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kbrokertest.Set("super.users", "User:ANONYMOUS")).Addr()}
	s.want("", "acl", "No ACLs.")
	s.want("", "acl allow alice read,write topic:orders-*")
	s.want("", "acl deny bob all cluster --from 10.0.0.1")
	s.want("", "acl list", "alice  allow       read       topic:orders-*  *",
		"bob    deny        all        cluster         10.0.0.1")
	s.want("", "acl remove alice read,write topic:orders-*")
	s.rejected("acl remove alice read topic:orders-*", "no matching ACL")
}

func TestTopic_mentions_authorization_if_an_ACL_hides_the_topic(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")).Addr()}
	s.want("", "topic create secret")
	s.want("", "acl allow alice read topic:secret")
	for _, command := range []string{"consume", "topic describe", "topic delete"} {
		s.rejected(command+" secret", "you aren't authorized to describe it")
		s.rejected(command+" nothing", "topic nothing doesn't exist. Run 'kbroker topic'")
	}
}

func TestTopicCreate_says_if_the_topic_has_fewer_replicas(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	for line, want := range map[string]string{
		"topic create a":      "",
		"topic create b -r 1": "",
		"topic create c -r 3": "Topic c has 1 replica instead of 3, because the cluster has too few brokers.\n",
	} {
		if got := s.notices(line); got != want {
			t.Errorf("standard error of %s: got %q, want %q", line, got, want)
		}
	}
}
