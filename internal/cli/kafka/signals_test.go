package kafka

import (
	"os"
	"os/signal"
	"runtime"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestWatchSignals_Ctrl_C_exits_with_130(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process can't send itself Ctrl-C")
	}
	seen := make(chan os.Signal, 1)
	signal.Notify(seen, os.Interrupt)
	defer signal.Stop(seen)
	exitCode := watchSignals()
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(os.Interrupt)
	}
	testkit.Check(t, err)
	<-seen
	if code := exitCode(1); code != 130 {
		t.Errorf("exit code %d", code)
	}
	if code := watchSignals()(1); code != 1 {
		t.Errorf("exit code %d without a signal", code)
	}
}
