package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestSummary_prints_only_failures_and_totals(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct {
		in     io.Reader
		want   string
		passed bool
	}{
		"all pass": {strings.NewReader("ok  \ta\t1s\n?   \tb\t[no test files]\nok  \tc\t(cached)\n"),
			"packages: 2 passed, 0 failed\n", true},
		"one fails": {strings.NewReader("ok  \ta\t1s\n--- FAIL: TestB\nFAIL\nFAIL\tb\t1s\nFAIL\n"),
			"--- FAIL: TestB\nFAIL\nFAIL\tb\t1s\nFAIL\npackages: 1 passed, 1 failed\n", false},
		"a long line without an end": {strings.NewReader(long), long + "\npackages: 0 passed, 0 failed\n", true},
		"a read error": {iotest.ErrReader(errors.New("broken")),
			"can't read the output of go test: broken\npackages: 0 passed, 0 failed\n", false},
	} {
		var out strings.Builder
		if passed := summarize(c.in, &out); passed != c.passed || out.String() != c.want {
			t.Errorf("%s: got %t and %.200q, want %t and %.200q", name, passed, out.String(), c.passed, c.want)
		}
	}
}

func TestSummary_prints_progress_while_go_test_is_silent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, goTest := io.Pipe()
		go func() {
			time.Sleep(progressInterval + time.Second)
			io.WriteString(goTest, "ok  \ta\t1s\nok")
			time.Sleep(progressInterval)
			io.WriteString(goTest, "  \tb\t31s\n")
			goTest.Close()
		}()

		var out strings.Builder
		summarize(in, &out)

		want := "compiling and testing for 15 s; the slowest packages report first\n" +
			"compiling and testing for 30 s: 1 packages passed, 0 failed\npackages: 2 passed, 0 failed\n"
		if out.String() != want {
			t.Errorf("the summary is %q, want %q", out.String(), want)
		}
	})
}
