package kbrokertest_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

// Two of the subtests must fail, so they run in another process.
func TestReset_fails_before_it_erases_the_data_of_a_parallel_test(t *testing.T) {
	if os.Getenv("KBROKER_TEST_PARALLEL") != "" {
		b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
		empty := b.Snapshot(t)
		t.Run("holder", func(t *testing.T) {
			b.Reset(t)
			b.ProduceText(t, "orders", "a book")
			t.Parallel()
			t.Log("records of the holder:", len(b.Records(t, "orders", 0)))
		})
		t.Run("holder_2", func(t *testing.T) { b.Reset(t) })
		t.Run("restore", func(t *testing.T) { b.Restore(t, empty) })
		return
	}

	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "KBROKER_TEST_PARALLEL=1")
	out, _ := cmd.CombinedOutput() // it fails
	for _, want := range []string{"records of the holder: 1", "--- FAIL: " + t.Name() + "/holder_2",
		"--- FAIL: " + t.Name() + "/restore", t.Name() + "/holder has reset it", "kbrokertest.Start(t)"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}

func TestReset_allows_a_test_its_parents_and_its_finished_siblings(t *testing.T) {
	b := kbrokertest.Start(t)
	b.Reset(t)
	for i := range 2 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			b.Reset(t)
			b.Reset(t)
		})
	}
	b.Reset(t)
}
