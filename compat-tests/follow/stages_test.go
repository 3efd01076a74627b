package follow

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// withOrders starts a source whose topic orders has ten records, of which the group billing has read five.
func withOrders(t *testing.T) (*proc.Broker, side) {
	source := proc.Start(t)
	from := at(t, source.Addr)
	from.create("orders", 1)
	from.write("orders", 0, 10)
	from.commitOrders("billing", 5)
	return source, from
}

func (s side) commitOrders(group string, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, offset, -1)
	testkit.Eventually(s.t, patience, func() error { return s.CommitAllOffsets(s.t.Context(), group, offsets) })
}

func (s side) ordersOffset(group string) (offset int64) {
	s.t.Helper()
	testkit.Eventually(s.t, patience, func() error {
		offsets, err := s.FetchOffsets(s.t.Context(), group)
		offset = offsets["orders"][0].At
		return err
	})
	return offset
}

// awaitRecords ignores errors, because the client reports each delayed join as one.
func awaitRecords(t *testing.T, member *kgo.Client) []*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		if records := member.PollFetches(ctx).Records(); len(records) > 0 {
			return records
		}
		testkit.Check(t, ctx.Err())
	}
}

// firstOffset lets a member join a group, and returns the offset of the first record that it gets from orders.
func (s side) firstOffset(group string) int64 {
	s.t.Helper()
	member := s.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	defer member.Close()
	return awaitRecords(s.t, member)[0].Offset
}

func wantTexts(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			t.Errorf("the output doesn't say %q:\n%s", text, out)
		}
	}
}

func TestPromotedLink_copies_no_quotas_and_creates_no_mirrors_until_the_next_wave(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	b, here := linked(t, source.Addr, "orders.*")
	b.follow("promote", "prod", "--quiet", "100ms")
	testkit.Must(here.DeleteTopic(t.Context(), "orders"))
	testkit.Must(from.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("shop")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}}}}))
	b.Stop()
	b.Restart(t)

	wantTexts(t, b.follow("update", "prod", "--rate", "1MiB"), "quotas not synced", "only at the source: orders")
	b.follow("update", "prod", "--exclude", "other")
	b.follow("update", "prod", "--topic", "orders")
	expect.Equal(t, "quotas", len(testkit.Must(here.DescribeClientQuotas(t.Context(), false, nil))), 0)
	expect.Equal(t, "topics", testkit.Must(here.ListTopics(t.Context())).Has("orders"), false)

	from.create("payments", 1)
	wantTexts(t, b.follow("update", "prod", "--topic", "orders|payments"), "quotas ok")
	awaitSame(from, here, "orders", "payments")
}

func TestRestoredLink_leaves_both_clusters_alone(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	original, mirrored := linked(t, source.Addr, "orders.*", "--forward")
	awaitSame(from, mirrored, "orders")
	expect.Equal(t, "offset before the backup", mirrored.ordersOffset("billing"), 5)
	backups := t.TempDir()
	proc.Run(t, proc.Binary(t), "backup", backups, "--http", original.HTTP)
	original.Stop()
	from.commitOrders("billing", 9)
	var purged kadm.Offsets
	purged.AddOffset("orders", 0, 8, -1)
	testkit.Must(from.DeleteRecords(t.Context(), purged))

	b := steered{t, proc.New(t)}
	ways := []string{"'kbroker follow resume prod'", "'kbroker follow stop prod'"}
	wantTexts(t, proc.Run(t, proc.Binary(t), "restore", backups, "--data-dir", b.Dir), ways...)
	b.Restart(t)
	status, _ := b.Command(t, "status", b.HTTP) // a full disk would make it fail
	wantTexts(t, status, ways...)
	b.rejects("status prod", append(ways, "billing not checked")...)

	here := at(t, b.Addr)
	expect.Equal(t, "restored offset", here.ordersOffset("billing"), 5)
	expect.Equal(t, "a write is rejected", here.writeOnce("orders", batch.NewBuilder()).ErrorCode != 0, true)
	here.create("orders-test", 1)
	b.follow("stop", "prod")
	here.write("orders", 0, 1)
	expect.Equal(t, "records here", len(here.read("orders")), 11)
	expect.Equal(t, "end at the source", from.ends("orders"), []int64{10})
	expect.Equal(t, "topics at the source", testkit.Must(from.ListTopics(t.Context())).Names(), []string{"orders"})
}

func TestCommands_name_what_the_link_omits(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	from.create("_connect-offsets", 1)
	b := steered{t, proc.Start(t)}
	skipped := []string{"underscore: _connect-offsets. ", "--topic '.*'"}
	wantTexts(t, b.follow("start", "prod", "--from", source.Addr, "--forward"), skipped...)
	wantTexts(t, b.follow("status"), append(skipped, "acls ok; ACLs are copied but not enforced",
		"Anyone who can connect here can write to the source")...)
	b.rejects("promote prod --quiet 100ms", append(skipped, "--exclude")...)
	b.follow("update", "prod", "--exclude", "_connect-.*")
	b.follow("promote", "prod", "--quiet", "100ms")
}

func TestGroup_follows_a_rewind_unless_a_client_has_committed_here(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	from.commitOrders("moved", 5)
	b, here := linked(t, source.Addr, "orders")
	b.awaitStatus("prod", "billing synced", "moved synced")
	source.Stop()
	here.commitOrders("moved", 7)
	source.Restart(t)
	from.commitOrders("billing", 2)

	b.follow("promote", "prod", "--quiet", "100ms")
	expect.Equal(t, "offsets", []int64{here.ordersOffset("billing"), here.ordersOffset("moved")}, []int64{2, 7})
}

func TestGroup_moves_with_a_reset_in_the_console_or_the_control_API(t *testing.T) {
	t.Parallel()
	for path, body := range map[string]string{
		"/ui/api/group/offsets?group=billing": `{"moves": [{"topic": "orders", "partition": 0, "from": 5, "to": 7}]}`,
		"/v1/groups/billing/offsets":          `{"topic": "orders", "offset": "7"}`,
	} {
		source, _ := withOrders(t)
		b, here := linked(t, source.Addr, "orders")
		b.awaitStatus("prod", "billing synced")
		resp, err := http.Post("http://"+b.HTTP+path, "application/json", strings.NewReader(body))
		testkit.Check(t, err)
		resp.Body.Close()
		expect.Equal(t, "status of "+path, resp.StatusCode, http.StatusOK)
		wantTexts(t, b.follow("promote", "prod", "--quiet", "100ms"), "billing moved")
		expect.Equal(t, "offset", here.ordersOffset("billing"), 7)
	}
}

func TestGroup_does_not_move_with_a_rehearsal_under_no_groups(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	from.commitOrders("transactional", 5)
	b, here := linked(t, source.Addr, "orders", "--no-groups")
	awaitSame(from, here, "orders")

	member := here.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	awaitRecords(t, member)
	testkit.Check(t, member.CommitUncommittedOffsets(t.Context()))
	member.Close()
	session := testkit.Must(kgo.NewGroupTransactSession(kgo.SeedBrokers(b.Addr), kgo.TransactionalID("shop"),
		kgo.ConsumerGroup("transactional"), kgo.ConsumeTopics("orders")))
	defer session.Close()
	testkit.Check(t, session.Begin())
	awaitRecords(t, session.Client())
	expect.Equal(t, "committed", testkit.Must(session.End(t.Context(), kgo.TryCommit)), true)
	session.Close()

	b.follow("update", "prod", "--no-groups=false")
	b.rejects("status prod", "billing ahead", "transactional ")
	b.rejects("promote prod --quiet 100ms",
		"group billing: the committed offset for orders-0 is 10 here and 5 at the source")
	expect.Equal(t, "offsets", []int64{here.ordersOffset("billing"), here.ordersOffset("transactional")}, []int64{10, 10})

	testkit.Must(here.DeleteGroup(t.Context(), "billing"))
	expect.Equal(t, "first offset of the real consumer", here.firstOffset("billing"), 5)
	from.write("orders", 0, 5)
	from.commitOrders("transactional", 12)
	expect.Equal(t, "first offset of a group that the source has overtaken", here.firstOffset("transactional"), 12)
}

func TestStop_copies_the_last_offsets(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	from.commitOrders("busy", 1)
	b, here := linked(t, source.Addr, "orders", "--interval", "1h")
	awaitSame(from, here, "orders")
	from.commitOrders("billing", 9)
	member := from.client(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("orders"))
	awaitRecords(t, member)

	wantTexts(t, b.follow("stop", "prod"), "members at the source, whose further progress is not copied: busy")
	expect.Equal(t, "offset", here.ordersOffset("billing"), 9)
}

// The rate keeps the changelog's mirror far behind. Its first record is dated in the future.
func TestLaggingChangelog_is_copying_and_delays_its_group(t *testing.T) {
	t.Parallel()
	const changelog = "billing-counts-changelog"
	source, from := withOrders(t)
	from.create(changelog, 1)
	testkit.Check(t, from.raw.ProduceSync(t.Context(),
		&kgo.Record{Topic: changelog, Timestamp: time.Now().Add(50 * time.Minute)}).FirstErr())
	b, here := linked(t, source.Addr, ".*")
	awaitSame(from, here, "orders", changelog)
	b.follow("update", "prod", "--rate", "1KiB")
	for range 3 {
		from.write(changelog, 0, 2000, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	wantTexts(t, b.follow("status", "prod"), changelog+" copying")

	member := here.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	testkit.Eventually(t, patience, func() error {
		out := strings.Join(strings.Fields(b.follow("status", "prod")), " ")
		if strings.Contains(out, "billing moved") {
			t.Fatalf("the group has joined before its changelog was mirrored: %s", out)
		}
		if !strings.Contains(out, "billing waiting the mirror of the changelog "+changelog) {
			return fmt.Errorf("the group isn't waiting: %s", out)
		}
		return nil
	})
	b.follow("update", "prod", "--rate", "0")
	awaitRecords(t, member)
	expect.Equal(t, "end of the changelog after the join", here.ends(changelog), from.ends(changelog))
}
