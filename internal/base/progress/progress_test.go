package progress

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStyleOf(t *testing.T) {
	for _, c := range []struct {
		name     string
		mode     fs.FileMode
		variable string
		pid      int
		want     style
	}{
		{"a terminal", fs.ModeCharDevice, "", 2, bar},
		{"a dumb terminal", fs.ModeCharDevice, "TERM", 2, lines},
		{"a file", 0, "", 2, lines},
		{"a pipe", fs.ModeNamedPipe, "", 2, silent},
		{"a pipe in a unit", fs.ModeNamedPipe, "JOURNAL_STREAM", 2, silent},
		{"the journal", fs.ModeSocket, "JOURNAL_STREAM", 2, lines},
		{"a container's log", fs.ModeNamedPipe, "", 1, lines},
		{"a pod's log", fs.ModeNamedPipe, "KUBERNETES_SERVICE_HOST", 2, lines},
	} {
		getenv := func(name string) string { return map[string]string{c.variable: "dumb"}[name] }
		if got := styleOf(c.mode, getenv, c.pid); got != c.want {
			t.Errorf("%s has style %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMeter_prints_one_line_per_minute_to_a_log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		m := start(&out, lines, "backup", Bytes)
		m.Add(512)
		time.Sleep(90 * time.Second)
		m.Set(1<<30, 4<<30)
		time.Sleep(time.Minute)
		m.Close()
		time.Sleep(time.Hour)
		if want := "backup: 512 B so far\nbackup: 25%, 1.0 GiB of 4.0 GiB, 6m0s left\n"; out.String() != want {
			t.Fatalf("got %q, want %q", out.String(), want)
		}
	})
}

func TestMeter_erases_the_bar_for_other_output_and_on_close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		m := start(&out, bar, "x", Count)
		m.Set(1, 2)
		time.Sleep(barDelay + time.Millisecond)
		fmt.Fprintln(m.LineWriter(&out), "a line")
		m.Set(3, 2) // the estimate was too low
		time.Sleep(barInterval)
		m.Close()
		shown := func(s string) string { return "\r" + s + "\r" + strings.Repeat(" ", len(s)) + "\r" }
		want := shown("x [##########          ] 50%, 1 of 2, 1s left") + "a line\n" +
			shown("x [####################] 100%, 3 of 3")
		if out.String() != want {
			t.Fatalf("got %q, want %q", out.String(), want)
		}
	})
}
