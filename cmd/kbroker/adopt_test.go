package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAdopt_keeps_records_forever_unless_it_is_told_the_retention(t *testing.T) {
	kafka := t.TempDir()
	testkit.Check(t, os.CopyFS(kafka, os.DirFS("../../internal/offline/adopt/testdata/secured")))
	properties := testkit.TempFile(t, "server.properties", "num.partitions=3\n")
	for _, c := range []struct {
		flags     []string
		unlimited bool
	}{
		{nil, true},
		{[]string{"--config", properties}, false},
		{[]string{"--set", "log.retention.hours=24"}, false},
	} {
		args := []string{"adopt", "--dry-run", "--from", kafka, "--data-dir", filepath.Join(t.TempDir(), "data")}
		r := execute(t, nil, append(args, c.flags...)...)
		expect.Equal(t, "exit code; "+r.errOut, r.code, 0)
		if strings.Contains(r.out, "retention.ms=-1 (unlimited): orders") != c.unlimited {
			t.Errorf("with %v, want unlimited retention for orders: %t\n%s", c.flags, c.unlimited, r.out)
		}
	}
}
