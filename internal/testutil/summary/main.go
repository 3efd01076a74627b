// Command summary shortens the output of go test, which it reads from standard input. It prints the failures, a line of
// progress every 15 seconds, and the totals. It exits with 1 if a package has failed.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

const progressInterval = 15 * time.Second

func main() {
	if !summarize(os.Stdin, os.Stdout) {
		os.Exit(1)
	}
}

// summarize reads until the input ends, and reports whether all of it was read and no package has failed.
func summarize(in io.Reader, out io.Writer) bool {
	lines := make(chan string)
	var readErr error
	go func() {
		defer close(lines)
		readErr = sendLines(in, lines)
	}()

	started := time.Now()
	progress := time.NewTicker(progressInterval)
	defer progress.Stop()

	var packages totals
	for {
		select {
		case <-progress.C:
			fmt.Fprintf(out, "compiling and testing for %.0f s%s\n", time.Since(started).Seconds(), packages.soFar())
		case line, more := <-lines:
			if more {
				packages.add(line, out)
				continue
			}
			if readErr != nil {
				fmt.Fprintf(out, "can't read the output of go test: %v\n", readErr)
			}
			fmt.Fprintf(out, "packages: %d passed, %d failed\n", packages.passed, packages.failed)
			return readErr == nil && packages.failed == 0
		}
	}
}

// sendLines sends each line without its end. A bufio.Scanner would stop at the long lines of some failures.
func sendLines(in io.Reader, lines chan<- string) error {
	reader := bufio.NewReader(in)
	for {
		line, err := reader.ReadString('\n')
		if line != "" {
			lines <- strings.TrimSuffix(line, "\n")
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// totals counts packages.
type totals struct{ passed, failed int }

// soFar returns the end of a progress line. go test holds back all results until its first package has ended, so a
// count of zero would be wrong.
func (t *totals) soFar() string {
	if *t == (totals{}) {
		return "; the slowest packages report first"
	}
	return fmt.Sprintf(": %d packages passed, %d failed", t.passed, t.failed)
}

// add counts a line of go test, and prints it unless it only says that a package has passed or has no tests.
func (t *totals) add(line string, out io.Writer) {
	switch {
	case strings.HasPrefix(line, "ok  "):
		t.passed++
	case strings.HasPrefix(line, "?   "):
	case strings.HasPrefix(line, "FAIL\t"):
		t.failed++
		fmt.Fprintln(out, line)
	default:
		fmt.Fprintln(out, line)
	}
}
