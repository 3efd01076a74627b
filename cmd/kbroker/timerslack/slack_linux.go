//go:build amd64 || arm64

package timerslack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	monitorSlack = 4 * time.Millisecond
	// checkInterval is how long a new thread may have the monitor's slack.
	checkInterval = time.Second
)

// Raise gives the monitor thread a timer slack of 4 ms. The monitor also starts threads, which inherit its slack. Until
// ctx ends, a goroutine gives each new thread the ordinary slack back.
func Raise(ctx context.Context) error {
	ordinaryNanos, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("reading the timer slack: %w", err)
	}
	threads, err := listThreads()
	if err != nil {
		return fmt.Errorf("listing the threads: %w", err)
	}
	monitor, err := monitorOf(threads)
	if err != nil {
		return err
	}

	if err := installHandler(); err != nil {
		return fmt.Errorf("installing the signal handler: %w", err)
	}
	if err := setSlack(monitor, monitorSlack); err != nil {
		return err
	}

	go func() {
		ticker := time.NewTicker(checkInterval)
		defer ticker.Stop()
		known := map[int]bool{monitor: true}
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				resetNewThreads(known, time.Duration(ordinaryNanos))
			}
		}
	}()
	return nil
}

// monitorOf returns the monitor, which is the first thread that the Go runtime starts.
func monitorOf(threads []int) (int, error) {
	if len(threads) < 2 {
		return 0, errors.New("the process has only its main thread")
	}
	return threads[1], nil
}

// resetNewThreads sets the slack of the threads that aren't known yet, and adds them to known. Go keeps its threads, so
// known stays small. Whatever fails, for example for lack of a file descriptor, is tried again in the next call.
func resetNewThreads(known map[int]bool, slack time.Duration) {
	threads, _ := listThreads()
	for _, thread := range threads {
		if !known[thread] {
			known[thread] = setSlack(thread, slack) == nil
		}
	}
}

// listThreads returns the IDs of this process's threads, in the order in which they were started.
func listThreads() ([]int, error) {
	dir, err := os.Open("/proc/self/task")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0) // unlike os.ReadDir, it keeps the kernel's order
	if err != nil {
		return nil, err
	}

	threads := make([]int, len(names))
	for i, name := range names {
		if threads[i], err = strconv.Atoi(name); err != nil {
			return nil, err
		}
	}
	return threads, nil
}
