package kafkaclient

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deliveryTimeout is how long Flush waits for acknowledgements: the Java producer's delivery.timeout.ms.
const deliveryTimeout = 2 * time.Minute

// Flush waits until all records are acknowledged or have failed. If that takes a while, it prints a notice to errs.
func Flush(ctx context.Context, client *kgo.Client, errs io.Writer) error {
	notice := time.AfterFunc(noticeDelay, func() { announceWait(client, errs) })
	defer notice.Stop()
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("the broker has not acknowledged %d records: %w", client.BufferedProduceRecords(),
			cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

func announceWait(client *kgo.Client, errs io.Writer) {
	fmt.Fprintf(errs, "waiting for the broker to acknowledge %d records\n", client.BufferedProduceRecords())
}
