package python

import (
	"bufio"
	"bytes"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestTransactions_ACC_02 runs transactions.py: commits, aborts, offsets in transactions, a fenced producer, a timeout,
// and a producer that continues after the broker was killed.
func TestTransactions_ACC_02_TXN_06_TXN_28_FETCH_16(t *testing.T) {
	python := proc.Python(t)
	b := proc.Start(t, "--set", "group.initial.rebalance.delay.ms=0")
	ctx := testkit.Within(t, 2*time.Minute)
	cmd := exec.CommandContext(ctx, python, "transactions.py", b.Addr)
	stdin, err := cmd.StdinPipe()
	testkit.Check(t, err)
	out, err := cmd.StdoutPipe()
	testkit.Check(t, err)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	testkit.Check(t, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() != "!restart" {
			t.Log(lines.Text())
			continue
		}
		b.Kill()
		b.Restart(t)
		if _, err := fmt.Fprintln(stdin); err != nil {
			t.Fatal(err)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("the Python program has failed: %v\n%s", err, errs.String())
	}
}
