package kbroker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"
)

// stopTimeout is how long kbroker may take to exit before it is killed.
const stopTimeout = 10 * time.Second

// readyLine is the line that kbroker prints when it is ready.
type readyLine struct {
	Bootstrap, URL, Error string
	Security              Security
	// Topics lists the topics that the broker doesn't create again by itself after a reset.
	Topics []NewTopic
}

// startProgram starts kbroker as a child process. The child exits when its standard input closes, so it doesn't outlive
// this process.
func startProgram(flags []string) (hello readyLine, stop func(), err error) {
	path := cmp.Or(os.Getenv("KBROKER_BIN"), "kbroker")
	ctx, cancel := context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	cmd := exec.CommandContext(ctx, path, append([]string{"for-tests"}, flags...)...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return hello, nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return hello, nil, err
	}
	cmd.Stderr, cmd.Cancel, cmd.WaitDelay = os.Stderr, in.Close, stopTimeout
	if err := cmd.Start(); err != nil {
		return hello, nil, fmt.Errorf("failed to run the kbroker binary: %w. Run go install ./cmd/kbroker in a clone of "+
			"the kbroker repository, or set KBROKER_BIN or KBROKER_URL", err)
	}
	stop = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // kbroker has written the cause to standard error
	})
	if json.NewDecoder(out).Decode(&hello) != nil {
		hello.Error = "it printed no addresses, so it may not be kbroker or may be too old"
	}
	if hello.Error != "" {
		stop()
		return hello, nil, fmt.Errorf("%s failed to start: %s", path, hello.Error)
	}
	return hello, stop, nil
}
