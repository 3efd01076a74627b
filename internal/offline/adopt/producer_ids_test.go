package adopt

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A producer may continue with its ID after the import, even if it has written nothing to the imported topics.
func TestRun_producer_ids_continue_above_Kafkas(t *testing.T) {
	key, value := kmsg.NewTxnMetadataKey(), kmsg.NewTxnMetadataValue()
	key.TransactionalID, value.ProducerID = "bill-1", 4000
	transactional := batch.NewBuilder().Append(testNow, key.AppendTo(nil), value.AppendTo(nil)).Build()
	idempotent := batch.NewBuilder().SetProducer(7000, 0, 0).Append(testNow, nil, []byte("v")).Build()
	for _, c := range []struct {
		name  string
		fill  func(k *theirs)
		above int64
	}{
		{"an id without records", func(k *theirs) { k.partition("__transaction_state", 0, 0, transactional) }, 4000},
		{"a topic that stays behind", func(k *theirs) { k.partition("payments", 0, 0, idempotent) }, 7000},
		{"a producer that only the log knows", func(k *theirs) {
			k.partition("payments", 0, 0, idempotent)
			for name := range tree(t, k.fs, k.dir+"/payments-0") {
				if regexp.MustCompile(`\.snapshot$`).MatchString(name) {
					testkit.Check(t, k.fs.Remove(name))
				}
			}
		}, 7000},
	} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		k := newKafkaDir(t, fsys, "/kafka", 1)
		k.partition("orders", 0, 3)
		c.fill(k)
		k.stop(true)
		if _, out, err := adoptAll(t, fsys, func(o *Options) { o.Topics = regexp.MustCompile("^orders$") }); err != nil {
			t.Fatalf("adopting, %s: %v\n%s", c.name, err, out)
		}
		next := ourImage(t, fsys).NextProducerID
		if next <= c.above+producerIDGap/2 {
			t.Errorf("%s: the next producer id is %d, %d was used", c.name, next, c.above)
		}
		if _, out, err := adoptAll(t, fsys, nil); err != nil || ourImage(t, fsys).NextProducerID != next {
			t.Errorf("%s: the rest taken over too, the next producer id is %d, was %d (%v)\n%s", c.name,
				ourImage(t, fsys).NextProducerID, next, err, out)
		}
	}
}
