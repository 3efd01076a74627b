package batch

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestValidate_PROD_32_recompresses_to_the_topics_codec_and_keeps_the_records(t *testing.T) {
	for _, source := range codecs {
		for _, target := range codecs {
			t.Run(fmt.Sprintf("%v to %v", source, target), func(t *testing.T) {
				r := defaultRules()
				r.TargetCodec = target
				h := plainHeader(now-10, now)
				h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.Attributes = 5, 1, 77, attrTransactional
				rs := timed()
				rs[0].TimestampDelta = 10 // the base timestamp differs from the first record's timestamp
				rs[2].Attributes = 0
				b := kmsgBatch(t, h, source, rs)
				before := bytes.Clone(b)

				v := accepted(t, b, r)
				expect.Equal(t, "the batch is recompressed", v.Recompressed, source != target)
				if !v.Recompressed {
					expect.Equal(t, "bytes of the validated batch", v.Batch, before)
					return
				}

				expect.Equal(t, "bytes of the original batch", b, before)
				expect.Equal(t, "codec", v.Header.Codec(), target)
				expect.Equal(t, "producer ID", v.Header.ProducerID, 5)
				expect.Equal(t, "producer epoch", v.Header.ProducerEpoch, 1)
				expect.Equal(t, "base sequence", v.Header.BaseSequence, 77)
				expect.Equal(t, "the batch is transactional", v.Header.IsTransactional(), true)
				expect.Equal(t, "base timestamp", v.Header.BaseTimestamp, now)
				expect.Equal(t, "max timestamp in the header", v.Header.MaxTimestamp, now)
				expect.Equal(t, "max timestamp in the result", v.MaxTimestamp, now)
				expect.Equal(t, "last offset delta", v.Header.LastOffsetDelta, 2)
				expect.Equal(t, "offset delta of the max timestamp", v.OffsetOfMaxTimestampDelta, 2)
				rs[0].TimestampDelta, rs[1].TimestampDelta, rs[2].TimestampDelta = 0, -8, -9
				wantRecords(t, v.Batch, rs)

				r.TimestampType = LogAppendTime
				v = accepted(t, b, r)
				expect.Equal(t, "timestamp type with LogAppendTime", v.Header.TimestampType(), LogAppendTime)
				expect.Equal(t, "base timestamp with LogAppendTime", v.Header.BaseTimestamp, now)
				expect.Equal(t, "max timestamp in the header with LogAppendTime", v.Header.MaxTimestamp, now)
				expect.Equal(t, "max timestamp in the result with LogAppendTime", v.MaxTimestamp, now)

				// Recompression rejects invalid records too, but corrects offset deltas.
				r = defaultRules()
				r.TargetCodec = target
				r.CompactedTopic = true
				rejected(t, "a record without a key",
					kmsgBatch(t, plainHeader(now, now), source, []Record{{Key: []byte("k")}, {OffsetDelta: 1}}), r,
					ErrInvalidRecord)
				disordered := timed()
				disordered[0].OffsetDelta, disordered[1].OffsetDelta, disordered[2].OffsetDelta = 500, 3, 0
				wantRecords(t, accepted(t, kmsgBatch(t, plainHeader(now, now+2), source, disordered), r).Batch, timed())
			})
		}
	}
}

func TestValidate_PROD_05_PROD_32_rejects_a_batch_that_is_too_large_once_recompressed(t *testing.T) {
	b := kmsgBatch(t, plainHeader(now, now), Gzip, []Record{{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 10_000)}})
	r := defaultRules()
	r.MaxMessageBytes, r.TargetCodec = 5000, None
	rejected(t, "a batch that grows beyond the limit", b, r, ErrTooLarge)
	r.TargetCodec = LZ4
	accepted(t, b, r)

	// Errors in records take precedence over the size.
	r.TargetCodec, r.TimestampAfterMaxMillis, r.NowMillis = None, 0, now-1
	rejected(t, "such a batch with a timestamp out of range", b, r, ErrInvalidTimestamp)

	// A batch of exactly the allowed size is accepted.
	r = defaultRules()
	r.TargetCodec = None
	r.MaxMessageBytes = len(accepted(t, b, r).Batch)
	accepted(t, b, r)
	r.MaxMessageBytes--
	rejected(t, "a batch that grows one byte beyond the limit", b, r, ErrTooLarge)
}
