package native_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestCommands_understand_the_flags_of_Kafka_s_tools(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	if _, err := s.execute("", strings.Fields("topic create --topic orders --partitions 1 --replication-factor 1 "+
		"--config retention.ms=-1 --bootstrap-server "+s.broker)...); err != nil {
		t.Fatal(err)
	}
	s.want("", "topic describe --topic orders", "retention.ms=-1")
	s.prints("topic create orders bills --if-not-exists --json", `{"made":["bills"]}`+"\n")
	s.prints("topic delete bills nothing --if-exists --json", `{"deleted":["bills"]}`+"\n")
	s.want("", "produce --topic orders one two three")
	s.prints("consume --topic orders --from-beginning --max-messages 1 --group billing --timeout-ms 60000", "one\n")
	s.prints("consume --topic orders --partition 0 --offset 2", "three\n")
	s.want("", "group reset-offsets --group billing --topic orders --to-latest", "lag 0.")
	s.want("", "group move billing --topic orders --to-offset 1", "lag 2.")
	s.rejected("produce --topic orders --topic bills", "accepts 1 arg")
	s.rejected("consume orders --from end --from-beginning", "conflicts with --from")
}

func TestCommands_reject_flags_that_would_have_no_effect(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()}
	s.rejected("consume orders -g billing -p 0", "cannot be used with --group")
	s.rejected("consume orders -n -5", "--from -N")
	s.rejected("produce orders one --json", "Omit --json")
	s.rejected("produce orders --key k --key-separator =", "cannot be used with")
	s.rejected("config show broker --all", "Specify its ID")
	s.rejected("topic --mechanism PLAIN", "requires --user")
	s.rejected("topic --user alice", "NAME:PASSWORD")
	s.want("", "produce orders k=v --key-separator = -H b=1 -H a=2 -H b=3")
	s.want("", "consume orders --json", `"key":"k","value":"v","headers":[{"name":"b","value":"1"},`+
		`{"name":"a","value":"2"},{"name":"b","value":"3"}]`)
}

func TestGroupMove_does_not_create_a_mistyped_group(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	s.want("", "group move billing orders --create", "Group billing: Empty, 0 members")
	s.rejected("group move biling orders", "did you mean billing?", "--create")
	s.rejected("group delete biling", "did you mean billing?")
	if groups := b.Groups(t); len(groups) != 1 {
		t.Errorf("the groups are %+v", groups)
	}
}

func TestCommands_use_SASL_and_TLS_with_the_same_flags_as_the_broker(t *testing.T) {
	dir, otherDir := t.TempDir(), t.TempDir()
	s := shell{t, kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "alice:se:cret")).Addr()}
	kbrokertest.Start(t, kbrokertest.Dir(otherDir), kbrokertest.Flag("tls", "true"))
	users := testkit.TempFile(t, "users", "\ufeff# who may\r\n\r\nalice:se:cret\r\nbob:other\r\n")
	s.want("", "topic --tls --user alice:se:cret", "No topics.")
	s.want("", "topic --mechanism plain --user-file "+users+" --tls-ca "+filepath.Join(dir, "tls-authority.pem"),
		"No topics.")
	s.rejected("topic --tls --user alice:wrong", "invalid credentials")
	s.rejected("topic --user alice:se:cret --tls-ca "+filepath.Join(otherDir, "tls-authority.pem"), "with --tls-ca")
}

func TestGroupResetOffsets_requires_a_position_and_an_inactive_group(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "one", "two")
	s.want("", "group reset-offsets billing orders --create --to -1", "lag 1.")
	s.rejected("group reset-offsets billing orders", "--to is required")
	s.want("", "group describe billing", "lag 1.")
	s.want("", "group move billing orders", "lag 2.")
	testkit.ClientOf(t, b.Addr(), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit())
	b.Wait(t, kbrokertest.Group("billing").Assigned(1))
	s.rejected("group reset-offsets billing orders --to end", "it has 1 active member. Stop its consumers first")
	s.rejected("group delete billing", "Stop its consumers first")
}
