package child

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestCleanUp_is_abandoned_only_after_a_signal(t *testing.T) {
	interrupted := Exit{Code: 130, Interrupted: true}
	for name, c := range map[string]struct {
		exit   Exit
		signal os.Signal
		takes  time.Duration
		want   *Exit
	}{
		"a slow cleanup":                {takes: time.Hour},
		"a quick cleanup after Ctrl-C":  {exit: interrupted, takes: time.Second},
		"Ctrl-C has ended the command":  {exit: interrupted, takes: time.Hour, want: &interrupted},
		"Ctrl-C during a slow cleanup":  {signal: os.Interrupt, takes: time.Hour, want: &interrupted},
		"SIGTERM during a slow cleanup": {signal: syscall.SIGTERM, takes: time.Hour, want: &Exit{Code: 143}},
	} {
		synctest.Test(t, func(t *testing.T) {
			signals := make(chan os.Signal, 1)
			if c.signal != nil {
				signals <- c.signal
			}
			expect.Equal(t, name, awaitCleanup(c.exit, func() { time.Sleep(c.takes) }, signals), c.want)
			time.Sleep(c.takes)
		})
	}
}
