package native_test

import (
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
