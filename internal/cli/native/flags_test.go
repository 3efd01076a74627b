package native_test

import (
	"path/filepath"
	"strings"
	"testing"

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
	s.want("", "group move --group billing --topic orders --to-latest", "Its lag is 0.")
	s.want("", "group move billing --topic orders --to-offset 1", "Its lag is 2.")
	s.refused("produce --topic orders --topic bills", "accepts 1 arg")
	s.refused("consume orders --from end --from-beginning", "--from is given already")
}

func TestCommands_refuse_flags_that_would_have_no_effect(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()}
	s.refused("consume orders -g billing -p 0", "not together with --group")
	s.refused("consume orders -n -5", "--from -N")
	s.refused("produce orders one --json", "values need no flag")
	s.refused("produce orders --key k --key-separator =", "not together")
	s.refused("config show broker --all", "allowed: broker ID")
	s.refused("topic --mechanism PLAIN", "there is no user")
	s.refused("topic --user alice", "NAME:PASSWORD")
	s.want("", "produce orders k=v --key-separator = -H b=1 -H a=2 -H b=3")
	s.want("", "consume orders --json", `"key":"k","value":"v","headers":[{"name":"b","value":"1"},`+
		`{"name":"a","value":"2"},{"name":"b","value":"3"}]`)
}

func TestGroupMove_makes_no_group_of_a_mistyped_name(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	s.want("", "group move billing orders --create", "billing is Empty")
	s.refused("group move biling orders", "did you mean billing?", "--create")
	s.refused("group delete biling", "did you mean billing?")
	if groups := b.Groups(t); len(groups) != 1 {
		t.Errorf("the groups are %+v", groups)
	}
}

func TestCommands_log_in_and_encrypt_with_the_broker_s_own_flags(t *testing.T) {
	dir, otherDir := t.TempDir(), t.TempDir()
	s := shell{t, kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "alice:se:cret")).Addr()}
	kbrokertest.Start(t, kbrokertest.Dir(otherDir), kbrokertest.Flag("tls", "true"))
	users := testkit.TempFile(t, "users", "\ufeff# who may\r\n\r\nalice:se:cret\r\nbob:other\r\n")
	s.want("", "topic --tls --user alice:se:cret", "There are no topics.")
	s.want("", "topic --mechanism plain --user-file "+users+" --tls-ca "+filepath.Join(dir, "tls-authority.pem"),
		"There are no topics.")
	s.refused("topic --tls --user alice:wrong", "invalid credentials")
	s.refused("topic --user alice:se:cret --tls-ca "+filepath.Join(otherDir, "tls-authority.pem"), "allowed: --tls-ca")
}
