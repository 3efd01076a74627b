package wire

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestReplyAndClose_sends_the_earlier_responses_and_its_own_and_drops_later_requests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var handled atomic.Int32
		parked := make(chan *Request, 1)
		s := startPiped(t, Config{APIs: table(), Limits: DefaultLimits(),
			Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
			Handle: func(r *Request) {
				switch handled.Add(1) {
				case 1:
					parked <- r
				case 2:
					r.ReplyAndClose(r.Body.ResponseKind(), errors.New("another cluster was expected"))
				default:
					respondEmpty(r)
				}
			}})

		c := s.dial()
		earlier, closing := c.send(1, metadata()), c.send(2, apiVersions())
		c.send(1, metadata())
		synctest.Wait()
		respondEmpty(<-parked)

		c.want(earlier)
		c.want(closing)
		c.wantClosed()
		synctest.Wait()
		expect.Equal(t, "handled requests", handled.Load(), 2)
		if !strings.Contains(log.String(), "another cluster was expected") {
			t.Errorf("log: got %q, want the reason in it", log.String())
		}

		other := s.dial()
		other.want(other.send(1, metadata()))
	})
}
