package native_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestResetOffsets_prints_the_former_offsets_and_has_a_dry_run(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("payments", 1))
	s := shell{t, b.Addr()}
	output := func(line string) string { return testkit.Must(s.run("", strings.Fields(line)...)) }
	b.ProduceText(t, "orders", "a", "b", "c")
	b.ProduceText(t, "payments", "d")

	for _, c := range []struct{ reset, rows string }{
		{"orders --create --to 1", "orders 0 1 3 2 -"},
		{"payments --to end", "orders 0 1 3 2 1 payments 0 1 1 0 -"},
		{"orders --to 24", "orders 0 3 3 0 1 payments 0 1 1 0 1"},
	} {
		line, groupsBefore := "group reset-offsets billing "+c.reset, output("group list")
		planned := output(line + " --dry-run")
		expect.Equal(t, "notice of a dry run", s.notices(line+" --dry-run"), "This was a dry run: no offset was changed.\n")
		expect.Equal(t, "groups after a dry run", output("group list"), groupsBefore)

		done := output(line)
		expect.Equal(t, "dry run of "+line, planned, done)
		_, rows, _ := strings.Cut(strings.Join(strings.Fields(done), " "), "LAG CLIENT HOST FORMER ")
		expect.Equal(t, "rows of "+line, rows, c.rows)
	}
	s.want("", "group reset-offsets billing orders --to 0 --dry-run --json", `"lag":3,"former":3}`, `"dryRun":true`)
	expect.Equal(t, "describe has former offsets", strings.Contains(output("group describe billing"), "FORMER"), false)

	b.Fail(t, kbrokertest.Fault{API: "OffsetFetch", Error: "GROUP_AUTHORIZATION_FAILED", Skip: 1, Times: 1})
	out, err := s.run("", "group", "reset-offsets", "billing", "orders", "--to", "0", "--json")
	if err == nil || !strings.Contains(out, `"former":3`) {
		t.Errorf("if the check fails: got %q and the error %v, want the former offset and an error", out, err)
	}
}

func TestResetOffsets_with_a_partition_leaves_the_others(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))
	s := shell{t, b.Addr()}
	for n := range int32(9) {
		b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte("a"), Partition: new(n % 3)})
	}
	committed := func() (offsets []int64) {
		var g struct{ Rows []struct{ Committed int64 } }
		testkit.Check(t, json.Unmarshal([]byte(testkit.Must(s.run("", "group", "describe", "billing", "--json"))), &g))
		for _, r := range g.Rows {
			offsets = append(offsets, r.Committed)
		}
		return offsets
	}

	s.want("", "group reset-offsets billing orders --create --to end")
	s.want("", "group reset-offsets billing orders --partition 1 --to 1")
	expect.Equal(t, "offsets after the reset of one partition", committed(), []int64{3, 1, 3})
	s.want("", "group reset-offsets billing orders -p 0,2 --to 2 --dry-run", "lag 4.")
	s.rejected("group reset-offsets billing orders -p 0,3 --to start", "has no partition 3")
	expect.Equal(t, "offsets after a dry run and a rejected reset", committed(), []int64{3, 1, 3})
}
