package native_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestCommands_mention_a_long_transaction_on_standard_error(t *testing.T) {
	t.Parallel()
	const partitions, consume = 7, "consume orders --isolation-level read_committed"
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", partitions))
	s := shell{t, b.Addr()}
	b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte("stable"), Partition: new(int32(0))})
	s.want("", "group move billing orders --create --to end")
	producer := testkit.ClientOf(t, b.Addr(), kgo.TransactionalID("shop\x1b"), kgo.TransactionTimeout(15*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.Check(t, producer.BeginTransaction())
	for p := range int32(partitions) {
		testkit.Produce(t, producer, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("open")})
	}

	const first = `^An open transaction blocks read_committed consumers at offset 1 of orders-0\. ` +
		`It began \w+ ago, and its transactional ID is "shop\\x1b"\.\n`
	const last = `They continue when .*\n$`
	const listed = first + `(An open .*\n){4}The same holds for 2 more partitions\.\n`
	const all = listed + last
	const account = listed + `They continue when .*\nThe group has unread records and no members\..*\n` +
		`(The next unread record .*\n){7}((Latest rebalances:|  ).*\n)*$`
	for line, want := range map[string]string{"group describe billing": account,
		"group describe billing --json": account,
		consume:                         all, consume + " -g billing": all, consume + " -p 0 --from end": first + last} {
		testkit.Eventually(t, time.Minute, func() error {
			if got := s.notices(line); !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("standard error of %s: got %q, want %s", line, got, want)
			}
			return nil
		})
	}
	s.prints(consume, "stable\n")
	if out, err := s.run("", "group", "describe", "billing"); err != nil || strings.Contains(out, "transaction") {
		t.Errorf("group describe prints %q, %v; want only the table", out, err)
	}
	for _, line := range []string{"consume orders", consume + " -n 1", "group list"} {
		expect.Equal(t, "standard error of "+line, s.notices(line), "")
	}

	// With --follow, the notice comes while the command waits.
	notices := ""
	commit := onWrite(func(line string) {
		notices += line
		if strings.HasPrefix(line, "They continue") {
			_ = producer.EndTransaction(t.Context(), kgo.TryCommit)
		}
	})
	args := strings.Fields(consume + " -p 0 --follow -n 2 --timeout 1m -b " + b.Addr())
	out, err := s.executeWith(t.Context(), commit, "", args...)
	if err != nil || out != "stable\nopen\n" || !regexp.MustCompile(first+last).MatchString(notices) {
		t.Errorf("with --follow: got the output %q, notices %q and error %v; want both records and one notice", out,
			notices, err)
	}
}
