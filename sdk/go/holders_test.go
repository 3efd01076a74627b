package kbroker

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// One of the subtests must fail, so they run in another process.
func TestClean_fails_before_it_erases_the_data_of_a_parallel_test(t *testing.T) {
	if os.Getenv("KBROKER_TEST_PARALLEL") != "" {
		kafka := Start(t, Topics("orders"))
		t.Run("finished", func(t *testing.T) { kafka.Clean(t) })
		t.Run("holder", func(t *testing.T) {
			kafka.Clean(t)
			kafka.Clean(t)
			kafka.ProduceText(t, "orders", "a book")
			t.Parallel()
			t.Log("records of the holder:", len(kafka.Records(t, "orders", 0)))
		})
		t.Run("holder_2", func(t *testing.T) { kafka.Within(time.Minute).Clean(t) })
		t.Run("cluster", func(t *testing.T) { kafka.Cluster(t, 1).Clean(t) })
		return
	}

	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "KBROKER_TEST_PARALLEL=1")
	out, _ := cmd.CombinedOutput() // it fails
	for _, want := range []string{"records of the holder: 1", "--- FAIL: " + t.Name() + "/holder_2",
		"--- PASS: " + t.Name() + "/holder ", "--- PASS: " + t.Name() + "/cluster", t.Name() + "/holder has reset it",
		"kbroker.Start(t)"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}
