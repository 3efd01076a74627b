package kafkaclient

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestIdleTimer_stands_still_while_a_response_arrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var timer IdleTimer
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, timer.Watch(near)) }()
		timer.Restart()
		step := func(what, arrives string, wantReceiving bool, wantIdle time.Duration) {
			t.Helper()
			_, err := far.Write([]byte(arrives))
			expect.RequireNoError(t, what, err)
			time.Sleep(time.Minute)
			expect.Equal(t, what+": receiving", timer.IsReceiving(), wantReceiving)
			expect.Equal(t, what+": idle time a minute later", timer.Idle(), wantIdle)
		}

		step("whole responses, such as heartbeats", "\x00\x00\x00\x01a\x00\x00\x00\x00", false, time.Minute)
		step("half a size field", "\x00\x00", true, time.Minute)
		step("half a body", "\x00\x04ab", true, time.Minute)
		step("the rest, and the start of the next response", "cd\x00\x00\x00\x02a", true, time.Minute)
		step("the end of that", "b", false, 2*time.Minute)
		step("a response that will break off", "\x00\x00\x00\x09a", true, 2*time.Minute)
		timer.Restart()
		step("more of it, after a restart", "b", true, 0)

		_ = far.Close()
		synctest.Wait()
		expect.Equal(t, "receiving after it broke off", timer.IsReceiving(), false)
		expect.Equal(t, "idle time after it broke off", timer.Idle(), time.Minute)
	})
}
