package kafka_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestResetOffsets_commits_only_offsets_that_the_partition_has(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one", "two")
	const reset = "kafka-consumer-groups --reset-offsets --execute --export --group billing "
	for _, args := range []string{"--to-offset 9", "--shift-by 9223372036854775807"} {
		if out, errs, _ := run(t, b.Addr(), reset+"--topic orders "+args); !strings.HasPrefix(out, "orders,0,2\n") {
			t.Errorf("a reset with %s: got %q and %q, want the end offset 2", args, out, errs)
		}
	}
	b.Fail(t, kbrokertest.Fault{API: "ListOffsets", Topic: "orders", Error: "UNKNOWN_SERVER_ERROR",
		Times: kbrokertest.Always})
	out, errs, _ := run(t, b.Addr(), reset+"--topic orders --to-offset 1")
	if !strings.Contains(out+errs, "cannot list the offsets") {
		t.Errorf("without the partition's offsets: %s%s", out, errs)
	}
	if committed := b.Groups(t)[0].Partitions[0].Committed; committed != 2 {
		t.Errorf("the committed offset is %d, want 2", committed)
	}
}

const resetOffsets = "kafka-consumer-groups --reset-offsets --execute "

// startWithGroups starts a broker whose topics orders and users have records at 10:00 to 13:00 UTC on 1 March 2026. The
// group a has the offset 1 in both, and b only in orders.
func startWithGroups(t *testing.T, options ...kbrokertest.Option) *kbrokertest.Broker {
	t.Helper()
	b := kbrokertest.Start(t, options...)
	var records []kbrokertest.NewRecord
	for hour := 10; hour <= 13; hour++ {
		records = append(records, kbrokertest.NewRecord{Timestamp: time.Date(2026, time.March, 1, hour, 0, 0, 0, time.UTC)})
	}
	for _, name := range []string{"orders", "users"} {
		b.CreateTopics(t, kbrokertest.NewTopic{Name: name, Config: map[string]string{"retention.ms": "-1"}, Records: records})
		b.SetOffsets(t, "a", kbrokertest.NewOffset{Topic: name, Offset: "1"})
	}
	b.SetOffsets(t, "b", kbrokertest.NewOffset{Topic: "orders", Offset: "1"})
	return b
}

func expectCommitted(t *testing.T, b *kbrokertest.Broker, after string, ofA, ofB []int64) {
	t.Helper()
	expect.Equal(t, "offsets of a and b after "+after, [][]int64{committedBy(t, b, "a"), committedBy(t, b, "b")},
		[][]int64{ofA, ofB})
}

func TestResetOffsets_shifts_only_committed_offsets(t *testing.T) {
	b := startWithGroups(t)
	for _, groups := range []string{"--group b", "--group a --group b", "--all-groups"} {
		runClient(t, b, "", resetOffsets+"--topic orders --topic users --shift-by 1 "+groups).failsWith(t,
			"Cannot shift offset for partition users-0")
		expectCommitted(t, b, groups, []int64{1, 1}, []int64{1})
	}
}

func TestResetOffsets_other_resets_start_a_partition_without_an_offset_at_its_end(t *testing.T) {
	for line, want := range map[string]int64{resetOffsets + "--group b --topic users --to-current": 4,
		"kafka-streams-application-reset --application-id b --input-topics users --shift-by -1": 3} {
		b := startWithGroups(t)
		runClient(t, b, "", line).succeeds(t)
		expectCommitted(t, b, line, []int64{1, 1}, []int64{1, want})
	}
}

func TestResetOffsets_to_current_keeps_an_offset_that_is_out_of_range(t *testing.T) {
	b := startWithGroups(t)
	beyondEnd := kadm.Offsets{}
	beyondEnd.AddOffset("orders", 0, 9, -1)
	testkit.Check(t, kadm.NewClient(testkit.ClientOf(t, b.Addr())).CommitAllOffsets(t.Context(), "b", beyondEnd))
	runClient(t, b, "", resetOffsets+"--group b --all-topics --to-current").succeeds(t)
	expectCommitted(t, b, "--to-current", []int64{1, 1}, []int64{9})
}

func TestResetOffsets_shifts_each_group_once(t *testing.T) {
	for _, version := range []string{"3.7", "4.4"} {
		b := startWithGroups(t, kbrokertest.KafkaVersion(version))
		runClient(t, b, "", resetOffsets+"--all-groups --all-topics --shift-by 1").succeeds(t)
		expectCommitted(t, b, "--all-groups on "+version, []int64{2, 2}, []int64{2})
		runClient(t, b, "", resetOffsets+"--group b --group b --all-topics --shift-by 1").succeeds(t)
		expectCommitted(t, b, "a repeated group on "+version, []int64{2, 2}, []int64{3})
		expect.Equal(t, "groups on "+version, runClient(t, b, "", "kafka-consumer-groups --list").succeeds(t), "a\nb\n")
	}
}

func TestResetOffsets_rows_without_a_group_need_a_single_group(t *testing.T) {
	b := startWithGroups(t)
	unnamed := testkit.TempFile(t, "unnamed.csv", "orders,0,3\n")
	for _, groups := range []string{"--all-groups", "--group a --group b"} {
		out := runClient(t, b, "", resetOffsets+groups+" --from-file", unnamed).succeeds(t)
		expect.Equal(t, "errors of "+groups, strings.Count(out, "Error: No reset plan for group"), 2)
		expectCommitted(t, b, groups, []int64{1, 1}, []int64{1})
	}

	named := testkit.TempFile(t, "named.csv", "b,orders,0,2\n")
	runClient(t, b, "", resetOffsets+"--all-groups --from-file", named).succeeds(t)
	runClient(t, b, "", resetOffsets+"--group a --from-file", unnamed).succeeds(t)
	expectCommitted(t, b, "files that fit", []int64{3, 1}, []int64{2})

	b.DeleteGroup(t, "a")
	out := runClient(t, b, "", resetOffsets+"--all-groups --export --from-file", unnamed).succeeds(t)
	expectCommitted(t, b, "--all-groups with one group", nil, []int64{3})
	expect.Equal(t, "export of --all-groups", out, "b,orders,0,3\n\n")
}

func TestResetOffsets_reads_each_form_of_a_time(t *testing.T) {
	b := startWithGroups(t)
	for given, want := range map[string]string{"12:30:00.000+02": "1", "08:30:00.000-03": "2", "12:30:00.000+02:00": "1",
		"16:20:00.000+0530": "1", "12:30:00.000Z": "3", "12:30:00.000": "3", "11:30:00": "2", "11:30": "2"} {
		reset := runClient(t, b, "", resetOffsets+"--export --group b --topic orders --to-datetime 2026-03-01T"+given)
		expect.Equal(t, "offset at "+given, reset.succeeds(t), "orders,0,"+want+"\n\n")
	}

	runClient(t, b, "", resetOffsets+"--group b --topic orders --to-datetime", " 2026-03-01T09:00:00.000 ").succeeds(t)
	runClient(t, b, "", resetOffsets+"--group a --topic orders --by-duration -P99999D").succeeds(t)
	expectCommitted(t, b, "a padded time and a negative duration", []int64{4, 1}, []int64{0})
}

func TestResetOffsets_rejects_an_empty_group_and_a_negative_offset_in_a_file(t *testing.T) {
	b := startWithGroups(t)
	if r := runClient(t, b, "", resetOffsets+"--topic orders --to-latest --group", ""); !strings.Contains(r.out, "Error") {
		t.Errorf("an empty group: got %q, want an error", r.out)
	}
	for _, id := range []string{"", " ", " a "} {
		runClient(t, b, "", "kafka-streams-application-reset --input-topics orders --application-id", id).failsWith(t,
			"--application-id")
	}
	negative := testkit.TempFile(t, "offsets.csv", "orders,0,-1\n")
	runClient(t, b, "", resetOffsets+"--group b --from-file", negative).failsWith(t, "Invalid negative offset")
	expectCommitted(t, b, "rejected resets", []int64{1, 1}, []int64{1})
	expect.Equal(t, "number of groups", len(b.Groups(t)), 2)
}

func TestGroups_a_change_rejects_the_filters_of_a_list(t *testing.T) {
	b := startWithGroups(t)
	for _, line := range []string{"kafka-consumer-groups --delete --all-groups --state Dead",
		"kafka-consumer-groups --delete --all-groups --type consumer",
		resetOffsets + "--all-groups --all-topics --to-latest --state Dead"} {
		runClient(t, b, "", line).failsWith(t, "only for --list")
		expectCommitted(t, b, line, []int64{1, 1}, []int64{1})
	}
	runClient(t, b, "", "kafka-consumer-groups --delete --all-groups").succeeds(t)
	expectCommitted(t, b, "--delete --all-groups", nil, nil)
}

func TestGroups_delete_offsets_only_of_the_named_topics(t *testing.T) {
	b := startWithGroups(t)
	const deleteOffsets = "kafka-consumer-groups --delete-offsets --topic users "
	runClient(t, b, "", deleteOffsets+"--all-groups").failsWith(t, `Missing required argument "[group]"`)
	runClient(t, b, "", deleteOffsets+"--group a --all-topics").succeeds(t)
	expectCommitted(t, b, "--delete-offsets", []int64{1}, []int64{1})
}

func TestGroups_delete_offsets_beside_a_topic_that_is_gone(t *testing.T) {
	b := startWithGroups(t)
	out := runClient(t, b, "", "kafka-consumer-groups --delete-offsets --group a --topic gone --topic users").succeeds(t)
	expectCommitted(t, b, "--delete-offsets", []int64{1}, []int64{1})
	if !regexp.MustCompile(`(?m)^gone +Not Provided Error: .*UnknownTopicOrPartition`).MatchString(out) {
		t.Errorf("the output has no error for the topic:\n%s", out)
	}
}
