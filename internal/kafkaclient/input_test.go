package kafkaclient_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestIsTerminal_is_false_without_input(t *testing.T) {
	null, err := os.Open(os.DevNull)
	testkit.Check(t, err)
	defer null.Close()
	if kafkaclient.IsTerminal(null) {
		t.Errorf("%s counts as a terminal", os.DevNull)
	}
}

func TestInput_is_canceled_while_a_read_is_blocked(t *testing.T) {
	typed, keyboard := io.Pipe()
	defer keyboard.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	lines := bufio.NewReader(kafkaclient.Input(ctx, typed))
	go func() { _, _ = io.WriteString(keyboard, "one\n") }()
	if line, err := lines.ReadString('\n'); line != "one\n" || err != nil {
		t.Fatalf("the first line: got %q, %v, want \"one\\n\"", line, err)
	}
	interrupt()
	if line, err := lines.ReadString('\n'); line != "" || !errors.Is(err, context.Canceled) {
		t.Errorf("a read after the interrupt: got %q, %v, want nothing and context.Canceled", line, err)
	}
}

func TestInput_passes_on_EOF(t *testing.T) {
	all, err := io.ReadAll(kafkaclient.Input(t.Context(), strings.NewReader("one\ntwo")))
	if string(all) != "one\ntwo" || err != nil {
		t.Errorf("all input: got %q, %v, want both lines and no error", all, err)
	}
}

func TestFinishing_is_canceled_after_the_grace_period(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		longer, cancel := kafkaclient.WithGracePeriod(ctx)
		defer cancel()
		interrupt()
		began := time.Now()
		if synctest.Wait(); longer.Err() != nil {
			t.Fatal("there is no time to finish")
		}
		if <-longer.Done(); time.Since(began) != 5*time.Second {
			t.Errorf("it ended after %v", time.Since(began))
		}
	})
}
