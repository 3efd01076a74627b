package wire

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

// sweepSlack is how much later than its timeout a connection may be closed.
const sweepSlack = time.Second

// respondFromLog responds with 9 MB that take no memory.
func respondFromLog(r *Request) { r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: make([]byte, 9e6)}}}) }

func TestSlowReaders_a_paused_client_gets_the_idle_timeout_unless_something_is_short(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Config)
		want   time.Duration
	}{
		"nothing is short":     {func(*Config) {}, 10 * time.Minute},
		"a short idle timeout": {func(c *Config) { c.Limits.IdleTimeout = time.Second }, time.Minute},
		"max.connections":      {func(c *Config) { c.Limits.MaxConnections = 1 }, time.Minute},
		"a listener's max.connections": {func(c *Config) {
			c.Limits.Listeners = map[string]ListenerLimits{"PIPE": {MaxConnections: 1}}
		}, time.Minute},
		"max.connections.per.ip": {func(c *Config) { c.Limits.MaxConnectionsPerIP = 1 }, time.Minute},
		"response memory":        {func(c *Config) { c.Limits.ResponseMemory = 1 }, time.Minute},
		"the broker's resources": {func(c *Config) { c.Short = func() bool { return true } }, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := Config{APIs: table(), Limits: DefaultLimits(), Handle: respondFromLog}
				c.change(&cfg)
				s := startPiped(t, cfg)
				s.dial().send(1, metadata())

				time.Sleep(c.want - sweepSlack)
				expect.Equal(t, "open connections just before the timeout", s.Stats().Connections, 1)
				time.Sleep(2 * sweepSlack)
				expect.Equal(t, "open connections just after the timeout", s.Stats().Connections, 0)
			})
		})
	}
}

func TestSlowReaders_a_shortage_that_starts_later_closes_a_paused_client(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var short atomic.Bool
		limits := DefaultLimits()
		limits.IdleTimeout = 0
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: respondFromLog, Short: short.Load})
		s.dial().send(1, metadata())

		time.Sleep(time.Hour)
		expect.Equal(t, "open connections without an idle timeout", s.Stats().Connections, 1)
		short.Store(true)
		time.Sleep(sweepSlack)
		expect.Equal(t, "open connections in a shortage", s.Stats().Connections, 0)
	})
}

func TestSlowReaders_a_client_that_handles_each_record_gets_its_whole_response(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startPipe(t, Config{APIs: table(), Limits: DefaultLimits(), Handle: respondFromLog})
		c.send(1, metadata())
		expect.RequireNoError(t, "removing the test's deadline", c.nc.SetDeadline(time.Time{}))

		for record := range 9000 {
			if record == 100 {
				time.Sleep(90 * time.Second) // a breakpoint
			}
			_, err := io.ReadFull(c.nc, make([]byte, 1000))
			expect.RequireNoError(t, "reading a record", err)
			time.Sleep(100 * time.Millisecond)
		}

		// The last request was sent longer than connections.max.idle.ms ago.
		_, err := io.ReadFull(c.nc, make([]byte, sizePrefixBytes+4))
		expect.RequireNoError(t, "reading the end of the response", err)
		time.Sleep(time.Minute)
		c.want(c.send(1, metadata()))
	})
}

// A pipe doesn't show what its peer has read, like a socket outside Linux.
func TestSlowReaders_a_holder_of_memory_keeps_its_progress_between_two_writes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conn *Conn
		limits := DefaultLimits()
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) {
			conn = r.Conn
			conn.memoryHolds.Add(1)
			respondFromLog(r)
		}})
		c := s.dial()
		c.send(1, metadata())
		expect.RequireNoError(t, "removing the test's deadline", c.nc.SetDeadline(time.Time{}))
		for range 2 * minReadPeriod / time.Second {
			_, err := io.ReadFull(c.nc, make([]byte, minReadBytes))
			expect.RequireNoError(t, "reading a part of the response", err)
			time.Sleep(time.Second)
		}

		synctest.Wait()
		conn.writeSince.Store(0)
		s.mu.Lock()
		(&slowReaders{readsWait: true}).check(conn, s.nanos(), &limits)
		s.mu.Unlock()
		synctest.Wait()
		expect.Equal(t, "open connections", s.Stats().Connections, 1)
	})
}
