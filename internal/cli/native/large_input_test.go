package native_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// producer runs a command that produces its input to the topic orders. It reports whether that succeeded.
type producer func(s shell, in io.Reader, errOut io.Writer) bool

func nativeProducer(flags ...string) producer {
	return func(s shell, in io.Reader, errOut io.Writer) bool {
		_, err := s.executeOn(s.t.Context(), errOut, in, append(flags, "orders", "-b", s.broker)...)
		if err != nil {
			_, _ = io.WriteString(errOut, err.Error())
		}
		return err == nil
	}
}

func consoleProducer(s shell, in io.Reader, errOut io.Writer) bool {
	args := []string{"--topic", "orders", "--bootstrap-server", s.broker}
	return kafka.Call(s.t.Context(), "kafka-console-producer", args, kafka.IO{In: in, Out: io.Discard, Err: errOut}) == 0
}

func rpkProducer(s shell, in io.Reader, errOut io.Writer) bool {
	args := []string{"topic", "produce", "orders", "--brokers", s.broker}
	return rpk.Call(s.t.Context(), args, in, io.Discard, errOut) == 0
}

// repeated is an input that repeats a text until it has reached its limit.
type repeated struct {
	text        string
	read, limit atomic.Int64
}

func repeat(text string, limit int64) *repeated {
	r := &repeated{text: text}
	r.limit.Store(limit)
	return r
}

func (r *repeated) Read(b []byte) (int, error) {
	at := r.read.Load()
	if at >= r.limit.Load() {
		return 0, io.EOF
	}
	n := copy(b, r.text[at%int64(len(r.text)):])
	r.read.Add(int64(n))
	return n, nil
}

func TestProducers_stop_at_a_line_of_more_than_256_MiB(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	for name, test := range map[string]struct {
		produce     producer
		start, want string
	}{
		"produce":        {nativeProducer("produce"), "first\n", "line 2"},
		"produce --json": {nativeProducer("produce", "--json"), `[{"value":"first"},{"value":"`, "record 2"},
		"console":        {consoleProducer, "first\n", "line 2"},
		"rpk":            {rpkProducer, "first\n", "record 2"},
	} {
		// Before each read, the JSON decoder copies its buffer onto itself. That is free, except that the race detector
		// checks every byte of it, which makes the time quadratic.
		if testkit.RaceDetector && name == "produce --json" {
			continue
		}
		s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()}
		line, errOut := repeat(strings.Repeat("x", 1<<16), 300<<20), new(testkit.Output)
		succeeded := test.produce(s, io.MultiReader(strings.NewReader(test.start), line), errOut)
		if want := test.want + ": it has more than 256 MiB"; succeeded || !strings.Contains(errOut.String(), want) {
			t.Errorf("%s: got success %t and %.300q, want a failure with %q", name, succeeded, errOut, want)
		}
		expect.Equal(t, name+" has read beyond 257 MiB", line.read.Load() > 257<<20, false)
		s.prints("consume orders", "first\n")
	}
}

// pausingInput pauses the broker once the command has read some of its input, and so has connected.
type pausingInput struct {
	*repeated
	pause func()
}

func (p *pausingInput) Read(b []byte) (int, error) {
	if p.read.Load() > 4<<20 && p.pause != nil {
		p.pause()
		p.pause = nil
	}
	return p.repeated.Read(b)
}

func TestProducers_stop_reading_while_the_broker_is_stalled(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	for name, produce := range map[string]producer{"produce": nativeProducer("produce"), "console": consoleProducer,
		"rpk": rpkProducer} {
		b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
		in, errOut, succeeded := repeat(strings.Repeat("x", 500_000)+"\n", 300<<20), new(testkit.Output), make(chan bool, 1)
		go func() { succeeded <- produce(shell{t, b.Addr()}, &pausingInput{in, func() { b.Pause(t) }}, errOut) }()
		testkit.Await(t, time.Minute, "the notice of "+name, func() bool {
			return strings.Contains(errOut.String(), "waiting for the broker to acknowledge")
		})
		if read := in.read.Load() >> 20; read > 110 {
			t.Errorf("%s has read %d MiB, want about 100", name, read)
		}
		in.limit.Store(0)
		b.Resume(t)
		expect.Equal(t, name+" succeeds once the broker responds", <-succeeded, true)
	}
}
