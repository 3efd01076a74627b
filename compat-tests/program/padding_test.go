package program

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Much padding in small partitions would fill a volume. Removing it from idle ones would take a sync each, for which a
// shutdown would have to wait.
func TestPadding_of_small_partitions_is_small_and_stays_while_they_are_idle(t *testing.T) {
	t.Parallel()
	const partitions, rounds, page = 8, 40, 4096
	data := t.TempDir()
	p := start(t, "--data-dir", data, "--durability", "fsync", "--topic", fmt.Sprint("t:", partitions),
		"--topic", "busy:1", "--set", "log.flush.offset.checkpoint.interval.ms=100")
	producer := client(t, p.addrs[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	for range rounds {
		var records []*kgo.Record
		for i := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "t", Partition: i, Value: []byte("x")})
		}
		testkit.Check(t, producer.ProduceSync(within(t), records...).FirstErr())
	}
	wantOnePage := func(when string) {
		t.Helper()
		for i := range partitions {
			info := testkit.Must(os.Stat(fmt.Sprintf("%s/t-%d/%020d.log", data, i, 0)))
			expect.RequireEqual(t, fmt.Sprintf("size of the segment of partition %d %s", i, when), info.Size(), page)
		}
	}
	wantOnePage("after its last record")

	for end := 1; end <= 3; end++ { // the third checkpoint shows that one after the advance is over
		testkit.Check(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "busy"}).FirstErr())
		advance := testkit.Must(http.NewRequestWithContext(within(t), http.MethodPost, "http://"+p.http+"/v1/clock",
			strings.NewReader(`{"advance": "2m"}`)))
		advance.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(advance)
		testkit.Check(t, err)
		testkit.Check(t, resp.Body.Close())
		expect.RequireEqual(t, "the status of a clock advance", resp.StatusCode, http.StatusOK)
		testkit.Await(t, patience, "a checkpoint", func() bool {
			text, _ := os.ReadFile(filepath.Join(data, "recovery-point-offset-checkpoint"))
			return strings.Contains(string(text), fmt.Sprintf("busy 0 %d\n", end))
		})
	}
	wantOnePage("after three checkpoints")
	p.stop(t)
}
