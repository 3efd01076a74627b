package kafkaclient_test

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestFlush_reports_how_many_records_are_left(t *testing.T) {
	client := testkit.Client(t, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done() // the broker never responds
		return nil, ctx.Err()
	}))
	client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, nil)
	ended, end := context.WithCancel(t.Context())
	end()
	err := kafkaclient.Flush(ended, client, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "has not acknowledged 1 records") {
		t.Errorf("error %v", err)
	}
}
