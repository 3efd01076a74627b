package logger

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLimiter_drops_and_counts_the_lines_above_its_limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines testkit.Lines
		limiter := NewLimiter(lines.Logger(), 4, 2)
		logAll := func(subjects string) []string {
			for subject := range strings.FieldsSeq(subjects) {
				limiter.Log(slog.LevelInfo, subject, "event", slog.String("of", subject))
			}
			return lines.Take("event")
		}

		limiter.Log(slog.LevelDebug, "a", "event")
		expect.Equal(t, "lines of one subject", logAll("a a a a"), []string{"of=a", "of=a"})
		expect.Equal(t, "lines of other subjects", logAll("b c d"), []string{"of=b suppressed=2", "of=c"})

		time.Sleep(limitWindow)
		expect.Equal(t, "lines of the next window", logAll("a a"), []string{"of=a suppressed=1", "of=a"})
		expect.Equal(t, "suppressed lines", limiter.Suppressed(), 3)
	})
}

func TestUntrusted_is_printable_and_bounded(t *testing.T) {
	for given, want := range map[string]string{
		"orders":                        "orders",
		"a\nlevel=ERROR\x1b[2J\u202e":   `a\nlevel=ERROR\x1b[2J\u202e`,
		strings.Repeat("a", 512):        strings.Repeat("a", 512),
		strings.Repeat("a", 513):        strings.Repeat("a", 512) + "...",
		"a" + strings.Repeat("é", 9000): "a" + strings.Repeat("é", 255) + "...",
		strings.Repeat("\x00", 200):     strings.Repeat(`\x00`, 128) + "...",
	} {
		expect.Equal(t, "text for the log", Untrusted(given), want)
	}
}
