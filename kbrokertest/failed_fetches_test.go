package kbrokertest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A client that repeats a failed fetch without a backoff must not stop the clock of a bubble.
func TestNoPort_a_failed_fetch_takes_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		conn := testkit.Must(b.Dial(t.Context(), "tcp", b.Addr()))
		defer conn.Close()
		fetch := func(what string, req *kmsg.FetchRequest, fails bool) (session int32) {
			t.Helper()
			began := time.Now()
			resp := testkit.Must(testkit.Exchange(conn, req)).(*kmsg.FetchResponse)
			code, took := resp.Topics[0].Partitions[0].ErrorCode, time.Since(began)
			if (code != 0) != fails || (took > 0) != fails {
				t.Errorf("%s: got error code %d after %v, want an error and a delay: %t", what, code, took, fails)
			}
			return resp.SessionID
		}
		for _, when := range []string{"before a reset", "after a reset"} {
			req := testkit.FetchRequest("orders", 0)
			fetch("a valid fetch "+when, req, false)
			req.SessionEpoch, req.Topics[0].Partitions[0].CurrentLeaderEpoch = 0, 99
			req.SessionID = fetch("a full fetch "+when, req, true)
			req.SessionEpoch, req.Topics = 1, nil
			fetch("an incremental fetch "+when, req, true)
			b.Reset(t)
		}
	})
}
