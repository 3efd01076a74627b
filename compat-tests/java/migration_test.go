package java

import (
	"context"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// TestMigration_Java runs Migration.java, whose group changes its protocol and changes back.
func TestMigration_Java_MIGR_02_MIGR_03_MIGR_04_MIGR_06_MIGR_07(t *testing.T) {
	t.Parallel()
	needKafka(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	b := proc.Start(t, "--topic", "t:6", "--set", "group.initial.rebalance.delay.ms=0",
		"--set", "group.consumer.min.heartbeat.interval.ms=200", "--set", "group.consumer.heartbeat.interval.ms=200")
	p := startProgram(ctx, t, "Migration.java", b.Addr)
	var last string
	for p.lines.Scan() {
		if last = p.lines.Text(); last != "every record was read" {
			t.Errorf("the Java program reports: %s", last)
		}
	}
	if err := p.cmd.Wait(); err != nil || last == "" {
		t.Errorf("the Java program: want success and output, got error %v and:\n%s", err, p.errs.String())
	}
}
