package kafkaclient

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deliveryTime is how long a broker may take for the last records until they count as lost. Java's producers wait as
// long.
const deliveryTime = 2 * time.Minute

// Flush waits until all records are written or lost. If that takes long, people read on errs what it waits for.
func Flush(ctx context.Context, client *kgo.Client, errs io.Writer) error {
	notice := time.AfterFunc(quietWait, func() {
		fmt.Fprintf(errs, "waiting until the broker has taken %d records\n", client.BufferedProduceRecords())
	})
	defer notice.Stop()
	ctx, cancel := context.WithTimeout(ctx, deliveryTime)
	defer cancel()
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("the broker hasn't taken %d records: %w", client.BufferedProduceRecords(), err)
	}
	return nil
}
