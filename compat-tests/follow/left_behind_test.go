package follow

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// promotedOrders starts a source, and a link whose topics are promoted.
func promotedOrders(t *testing.T, topics string) (source *proc.Broker, from side, b steered, here side) {
	source, from = withOrders(t)
	b, here = linked(t, source.Addr, topics)
	b.follow("promote", "prod", "--quiet", "0s")
	return source, from, b, here
}

func TestGroup_that_was_deleted_at_the_source_reads_from_the_start(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	b, here := linked(t, source.Addr, "orders")
	b.awaitStatus("prod", "billing synced")
	testkit.Must(from.DeleteGroup(t.Context(), "billing"))
	b.follow("promote", "prod", "--quiet", "0s")
	expect.Equal(t, "first offset", here.firstOffset("billing"), 0)
}

func TestTopic_that_appears_after_the_promotion_is_not_copied(t *testing.T) {
	t.Parallel()
	source, from, b, here := promotedOrders(t, "orders.*")
	from.create("orders-eu", 1)
	b.follow("status", "prod")
	from.write("orders-eu", 0, 3)
	b.rejects("status prod", "orders-eu not copied")
	b.rejects("stop prod", "topic orders-eu is not copied", "--accept-loss")

	b.follow("start", "late", "--from", source.Addr, "--topic", "orders-eu", "--no-acls")
	b.follow("stop", "late")
	b.follow("stop", "prod")
	expect.Equal(t, "records here", len(here.read("orders-eu")), 3)
}

func TestResume_starts_over_after_a_drill(t *testing.T) {
	t.Parallel()
	_, from, b, here := promotedOrders(t, "orders")
	expect.Equal(t, "first offset in the drill", here.firstOffset("billing"), 5)
	testkit.Must(here.DeleteTopic(t.Context(), "orders"))
	b.rejects("status prod", "'kbroker follow resume prod'", "'kbroker follow stop prod'")

	from.commitOrders("billing", 8)
	wantTexts(t, b.follow("resume", "prod"), "acls ok")
	awaitSame(from, here, "orders")
	expect.Equal(t, "first offset after the drill", here.firstOffset("billing"), 8)
	b.follow("status", "prod")
}

func TestSource_with_an_authorizer_needs_one_here_or_no_acls(t *testing.T) {
	t.Parallel()
	source, b := startSecured(t), steered{t, proc.Start(t)}
	source.admin.create("orders", 1)
	source.setPassword("link", "secret")
	source.allow("link", kadm.NewACLs().Topics("*").Groups("*").Clusters(), kadm.OpAll)
	start := "start prod --from " + source.Addr + " --from-config " + source.properties("secret")
	const reason = "the source has an authorizer and this cluster has none"

	b.rejects(start+" --forward", reason, "--no-acls")
	b.follow(strings.Fields(start)...)
	b.rejects("update prod --forward", reason)
	b.rejects("promote prod --quiet 0s", reason, "--no-acls")
	b.follow("update", "prod", "--forward", "--no-acls")
	b.follow("promote", "prod", "--quiet", "0s")
}

func TestStop_needs_accept_loss_for_a_mirror_that_lags(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	b, here := linked(t, source.Addr, "orders", "--rate", "1KiB")
	awaitSame(from, here, "orders")
	for range 3 {
		from.write("orders", 0, 2000, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	b.rejects("stop prod", "topic orders has not caught up", "to 6009", "--accept-loss")
	b.follow("pause", "prod")
	wantTexts(t, b.follow("stop", "prod", "--accept-loss"), "Left behind: topic orders has not caught up")
}

func TestStop_needs_accept_loss_if_it_cannot_check_for_late_records(t *testing.T) {
	t.Parallel()
	source, _, b, _ := promotedOrders(t, "orders")
	source.Stop()
	b.rejects("status prod", "can't be checked for late records")
	b.rejects("stop prod", "can't be checked for late records", "--accept-loss")
	wantTexts(t, b.follow("stop", "prod", "--accept-loss"), "The source could not be checked")
}

// set writes a key's value to the topic state. An empty value deletes the key.
func (s side) set(key, value string) {
	s.t.Helper()
	r := &kgo.Record{Topic: "state", Key: []byte(key)}
	if value != "" {
		r.Value = []byte(value)
	}
	testkit.Check(s.t, s.raw.ProduceSync(s.t.Context(), r).FirstErr())
}

func TestRecover_keeps_the_newer_values_of_a_compacted_topic(t *testing.T) {
	t.Parallel()
	source := proc.Start(t)
	from := at(t, source.Addr)
	from.create("state", 1, "cleanup.policy=compact")
	from.set("untouched", "first")
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--follow-control", "on"}})
	b, here := steered{t, c.Nodes[0]}, at(t, c.Addrs())
	b.follow("start", "prod", "--from", source.Addr)
	b.follow("promote", "prod", "--quiet", "0s")

	for _, key := range []string{"changed", "deleted", "untouched"} {
		from.set(key, "late")
	}
	here.set("changed", "new")
	here.set("deleted", "")
	steered{t, c.Nodes[1]}.rejects("recover prod", "skipped 2 late records", `"changed", "deleted"`)
	from.set("untouched", "later")
	steered{t, c.Nodes[2]}.follow("recover", "prod")

	values := map[string]string{}
	for _, r := range here.read("state") {
		values[string(r.Key)] = string(r.Value)
	}
	expect.Equal(t, "latest values", values, map[string]string{"changed": "new", "deleted": "", "untouched": "later"})
	b.follow("stop", "prod")
}

func TestHTTP_names_its_field_after_the_flag_no_acls(t *testing.T) {
	t.Parallel()
	source, b := proc.Start(t, "--topic", "orders:1"), steered{t, proc.Start(t)}
	status, body := testkit.HTTP(t, http.MethodPut, "http://"+b.HTTP+"/follow/prod",
		`{"from": ["`+source.Addr+`"], "noAcls": true}`)
	expect.Equal(t, "status of "+body, status, http.StatusOK)
	wantTexts(t, body, `"noAcls":true`)
	b.rejects("update prod --no-rights", "--no-rights")
}
