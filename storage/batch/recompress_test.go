package batch

import (
	"bytes"
	"fmt"
	"testing"
)

func TestValidate_PROD_32_recompression(t *testing.T) {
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
				if v.Recompressed != (source != target) {
					t.Errorf("recompressed: %v", v.Recompressed)
				}
				if !v.Recompressed {
					if !bytes.Equal(v.Batch, before) {
						t.Error("changed")
					}
					return
				}
				if !bytes.Equal(b, before) {
					t.Error("the original was changed")
				}
				if v.Header.Codec() != target || v.Header.ProducerID != 5 || v.Header.ProducerEpoch != 1 ||
					v.Header.BaseSequence != 77 ||
					!v.Header.IsTransactional() || v.Header.BaseTimestamp != now || v.MaxTimestamp != now ||
					v.Header.MaxTimestamp != now ||
					v.Header.LastOffsetDelta != 2 || v.OffsetOfMaxTimestampDelta != 2 {
					t.Errorf("%+v", v)
				}
				rs[0].TimestampDelta, rs[1].TimestampDelta, rs[2].TimestampDelta = 0, -8, -9
				wantRecords(t, v.Batch, rs)

				r.TimestampType = LogAppendTime
				v = accepted(t, b, r)
				if v.Header.TimestampType() != LogAppendTime || v.Header.MaxTimestamp != now || v.Header.BaseTimestamp != now ||
					v.MaxTimestamp != now {
					t.Errorf("%+v", v)
				}

				// Recompression rejects invalid records too, but corrects offset deltas.
				r = defaultRules()
				r.TargetCodec = target
				r.CompactedTopic = true
				refused(t, kmsgBatch(t, plainHeader(now, now), source, []Record{{Key: []byte("k")}, {OffsetDelta: 1}}), r,
					ErrInvalidRecord)
				disordered := timed()
				disordered[0].OffsetDelta, disordered[1].OffsetDelta, disordered[2].OffsetDelta = 500, 3, 0
				wantRecords(t, accepted(t, kmsgBatch(t, plainHeader(now, now+2), source, disordered), r).Batch, timed())
			})
		}
	}
}

func TestValidate_PROD_05_PROD_32_too_large_once_recompressed(t *testing.T) {
	b := kmsgBatch(t, plainHeader(now, now), Gzip, []Record{{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 10_000)}})
	r := defaultRules()
	r.MaxMessageBytes, r.TargetCodec = 5000, None
	refused(t, b, r, ErrTooLarge)
	r.TargetCodec = LZ4
	accepted(t, b, r)
	// Errors in records take precedence over the size.
	r.TargetCodec, r.TimestampAfterMaxMillis, r.NowMillis = None, 0, now-1
	refused(t, b, r, ErrInvalidTimestamp)
	// A batch of exactly the allowed size is accepted.
	r = defaultRules()
	r.TargetCodec = None
	r.MaxMessageBytes = len(accepted(t, b, r).Batch)
	accepted(t, b, r)
	r.MaxMessageBytes--
	refused(t, b, r, ErrTooLarge)
}
