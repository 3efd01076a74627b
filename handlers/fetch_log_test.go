package handlers

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetch_FETCH_03_05_06_no_limit_makes_a_reader_miss_a_batch_at_the_end_of_a_segment(t *testing.T) {
	const size, n = 300_000, 12 // a segment holds three batches
	for _, limit := range []int32{1, size, size + 1000, 2*size + 1000, 1 << 20, 10 << 20} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			b.create("t", 1, "segment.bytes", "1048576")
			for range n {
				b.fill("t", 0, size)
			}
			for next := int64(0); next < n; {
				req := fetchOf(0, fetchTopicOf("t", 0, next))
				req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 50<<20, limit
				row := b.client.fetched(12, req)
				got := batches(t, row.RecordBatches)

				what := fmt.Sprintf("fetch from offset %d with a limit of %d bytes", next, limit)
				if len(got) == 0 {
					t.Fatalf("%s: got no batch, want at least one", what)
				}
				if len(got) > 1 && len(row.RecordBatches) > int(limit) {
					t.Fatalf("%s: got %d batches of %d bytes in all, want them within the limit", what, len(got),
						len(row.RecordBatches))
				}
				for i, offset := range got {
					expect.RequireEqual(t, fmt.Sprintf("%s: base offset of batch %d", what, i), offset, next)
					next++
				}
			}
		})
	}
}

func TestFetch_FETCH_13_offsets_from_the_high_watermark_to_the_log_end_are_empty_but_in_range(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.fill("t", 0, 1, 1, 1)
		b.deleteRecords("t", 0, 2)
		b.hold("t", 0)
		b.fill("t", 0, 1) // log start 2, high watermark 3, log end 4
		for v := int16(fetchMin); v <= fetchMax; v++ {
			for offset, want := range map[int64]int{2: 1, 3: 0, 4: 0} {
				row := b.client.fetched(v, fetchOf(0, byID(fetchTopicOf("t", 0, offset), id)))
				what := fmt.Sprintf("Fetch v%d from offset %d", v, offset)
				expect.ErrorCode(t, what, row.ErrorCode, nil)
				expect.Equal(t, what+": batches", len(batches(t, row.RecordBatches)), want)
				expect.Equal(t, what+": high watermark", row.HighWatermark, 3)
			}
			for _, offset := range []int64{1, 5, 1 << 62} {
				wantFetchError(t, fmt.Sprintf("Fetch v%d from offset %d", v, offset),
					b.client.fetched(v, fetchOf(5000, byID(fetchTopicOf("t", 0, offset), id))), kerr.OffsetOutOfRange)
			}
		}
	})
}

func TestFetch_FETCH_16_17_18_19_20_21_read_committed_ends_at_the_last_stable_offset_in_every_version(t *testing.T) {
	transactional := func(sequence int32) []byte {
		return batch.NewBuilder().SetProducer(7, 0, sequence).SetTransactional().Append(now(), nil, []byte("t")).Build()
	}
	for v := int16(fetchMin); v <= fetchMax; v++ {
		bubble(t, func(t *testing.T, b *dataBroker) {
			id := b.create("t", 1)
			read := func(isolation int8, wait int32, offset int64) waiting[*kmsg.FetchResponse] {
				req := fetchOf(wait, byID(fetchTopicOf("t", 0, offset), id))
				req.IsolationLevel = isolation
				return send[*kmsg.FetchResponse](b.client, v, req)
			}
			check := func(what string, w waiting[*kmsg.FetchResponse], want string, stable int64, aborted string,
				after time.Duration) {
				t.Helper()
				resp, took := w.get()
				row := resp.Topics[0].Partitions[0]
				gotAborted := "null"
				if row.AbortedTransactions != nil {
					gotAborted = ""
					for _, a := range row.AbortedTransactions {
						gotAborted += fmt.Sprintf("%d@%d", a.ProducerID, a.FirstOffset)
					}
				}

				what = fmt.Sprintf("Fetch v%d, %s", v, what)
				expect.ErrorCode(t, what, row.ErrorCode, nil)
				expect.Equal(t, what+": base offsets", fmt.Sprint(batches(t, row.RecordBatches)), want)
				expect.Equal(t, what+": last stable offset", row.LastStableOffset, stable)
				expect.Equal(t, what+": high watermark", row.HighWatermark, b.logEnd("t", 0))
				expect.Equal(t, what+": aborted transactions (producer@offset)", gotAborted, aborted)
				expect.Equal(t, what+": response time", took, after)
			}

			check("FETCH_20 an empty log", read(1, 0, 0), "[]", 0, "", 0)
			b.append("t", 0, storage.OriginClient, transactional(0))
			check("FETCH_20 a log that begins with an open transaction", read(1, 0, 0), "[]", 0, "", 0)
			check("FETCH_16 read_uncommitted doesn't care", read(0, 0, 0), "[0]", 0, "null", 0)
			check("FETCH_09 what isn't stable isn't counted", read(1, 2000, 0), "[]", 0, "", 2*time.Second)
			b.append("t", 0, storage.OriginCoordinator, batch.EndTxnMarker(now(), 7, 0, batch.ControlCommit, 0))
			check("FETCH_18 committed, with its marker", read(1, 0, 0), "[0 1]", 2, "", 0)

			b.fill("t", 0, 1) // 2
			b.append("t", 0, storage.OriginClient, transactional(1))
			b.fill("t", 0, 1) // 4
			check("FETCH_16 up to the last stable offset", read(1, 0, 2), "[2]", 3, "", 0)
			check("FETCH_16 up to the high watermark", read(0, 0, 2), "[2 3 4]", 3, "null", 0)
			check("FETCH_19 the last stable offset itself is out of reach", read(1, 0, 3), "[]", 3, "", 0)
			w := read(1, 9000, 3)
			time.Sleep(3 * time.Second)
			b.fill("t", 0, 1) // 5
			time.Sleep(time.Second)
			b.append("t", 0, storage.OriginCoordinator, batch.EndTxnMarker(now(), 7, 0, batch.ControlAbort, 0))
			check("FETCH_21 the end of the transaction wakes", w, "[3 4 5 6]", 7, "7@3", 4*time.Second)
			b.fill("t", 0, 1) // 7
			check("FETCH_17 only what overlaps, behind", read(1, 0, 7), "[7]", 8, "", 0)
			check("FETCH_17 only what overlaps, from before", read(1, 0, 0), "[0 1 2 3 4 5 6 7]", 8, "7@3", 0)
			check("FETCH_17 none without read_committed", read(0, 0, 3), "[3 4 5 6 7]", 8, "null", 0)
		})
	}
}

func TestFetch_FETCH_24_25_leader_epochs_are_checked_and_the_leader_is_named_in_every_version(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.fill("t", 0, 1)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 5 })
		for v := int16(fetchMin); v <= fetchMax; v++ {
			for epoch, code := range map[int32]*kerr.Error{-1: nil, -7: nil, 5: nil, 4: kerr.FencedLeaderEpoch,
				0: kerr.FencedLeaderEpoch, 6: kerr.UnknownLeaderEpoch} {
				if v < 9 {
					code = nil // these versions don't have the field
				}
				req := fetchOf(0, byID(fetchTopicOf("t", 0, 0), id))
				req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
				row := b.client.fetched(v, req)

				what := fmt.Sprintf("Fetch v%d with leader epoch %d", v, epoch)
				expect.ErrorCode(t, what, row.ErrorCode, code)
				want := kmsg.NewFetchResponseTopicPartitionCurrentLeader()
				if v >= 16 && code == kerr.FencedLeaderEpoch {
					want.LeaderID, want.LeaderEpoch = 1, 5
				}
				expect.Equal(t, what+": current leader", row.CurrentLeader, want)
			}
		}

		b.join()
		b.leadElsewhere("t", 0)
		for v := int16(fetchMin); v <= fetchMax; v++ {
			row := do[*kmsg.FetchResponse](b.client, v, fetchOf(5000, byID(fetchTopicOf("t", 0, 0), id))).Topics[0].Partitions[0]
			what := fmt.Sprintf("Fetch v%d from a follower", v)
			if v < followerFetchSince {
				wantFetchError(t, what, row, kerr.NotLeaderForPartition) // FETCH_22
				continue
			}
			expect.ErrorCode(t, what, row.ErrorCode, nil) // FETCH_28
			expect.Equal(t, what+": batches", len(batches(t, row.RecordBatches)), 1)
		}

		debug := fetchOf(0, fetchTopicOf("t", 0, 0)) // FETCH_31: a debugging consumer may read from any replica
		debug.ReplicaID = -2
		row := b.client.fetched(12, debug)
		expect.ErrorCode(t, "Fetch of a debugging consumer", row.ErrorCode, nil)
		expect.Equal(t, "batches for a debugging consumer", len(batches(t, row.RecordBatches)), 1)

		b.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas, p.ISR = []int32{2}, []int32{2} })
		for v := int16(fetchMin); v <= fetchMax; v++ {
			resp := do[*kmsg.FetchResponse](b.client, v, fetchOf(5000, byID(fetchTopicOf("t", 0, 0), id)))
			row := resp.Topics[0].Partitions[0]
			what := fmt.Sprintf("Fetch v%d from a broker without a replica", v)
			wantFetchError(t, what, row, kerr.NotLeaderForPartition) // FETCH_22
			if v < 16 {
				expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, -1)
				continue
			}
			expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, 2)
			expect.Equal(t, what+": current leader epoch", row.CurrentLeader.LeaderEpoch, 6)
			expect.RequireEqual(t, what+": node endpoints", len(resp.Brokers), 1)
			expect.Equal(t, what+": port of the leader", resp.Brokers[0].Port, 9002)
		}
	})
}

func TestFetch_FETCH_29_the_diverging_epoch_is_where_the_logs_differ(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.fill("t", 0, 1, 1)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 3 })
		b.fill("t", 0, 1, 1) // epoch 0: 0, 1; epoch 3: 2, 3
		for v := int16(12); v <= fetchMax; v++ {
			for _, c := range []struct {
				epoch        int32
				offset       int64
				code         *kerr.Error
				divergeEpoch int32
				divergeEnd   int64
			}{
				{-1, 3, nil, -1, -1}, {0, 1, nil, -1, -1}, {0, 2, nil, -1, -1}, {3, 3, nil, -1, -1},
				{0, 3, nil, 0, 2}, {1, 2, nil, 0, 2}, {2, 1, nil, 0, 2}, {3, 5, nil, 3, 4},
				{4, 4, kerr.OffsetOutOfRange, -1, -1},
			} {
				req := fetchOf(5000, byID(fetchTopicOf("t", 0, c.offset), id))
				req.Topics[0].Partitions[0].LastFetchedEpoch = c.epoch
				resp, took := send[*kmsg.FetchResponse](b.client, v, req).get()
				row := resp.Topics[0].Partitions[0]

				what := fmt.Sprintf("Fetch v%d from offset %d with last fetched epoch %d", v, c.offset, c.epoch)
				expect.ErrorCode(t, what, row.ErrorCode, c.code)
				expect.Equal(t, what+": diverging epoch", row.DivergingEpoch.Epoch, c.divergeEpoch)
				expect.Equal(t, what+": end offset of the diverging epoch", row.DivergingEpoch.EndOffset, c.divergeEnd)
				expect.Equal(t, what+": response time", took, 0)
				expect.Equal(t, what+" has records", len(row.RecordBatches) > 0, c.code == nil && c.divergeEpoch < 0)
			}
		}
	})
}

func TestFetch_FETCH_30_zstd_is_served_in_every_version(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1, "compression.type", "zstd")
		b.fill("t", 0, 1000)
		stored := b.stored("t", 0)
		for v := int16(fetchMin); v <= fetchMax; v++ {
			row := b.client.fetched(v, fetchOf(0, byID(fetchTopicOf("t", 0, 0), id)))
			what := fmt.Sprintf("Fetch v%d", v)
			expect.ErrorCode(t, what, row.ErrorCode, nil)
			expect.Equal(t, what+": codec", firstBatch(t, what, row.RecordBatches).Codec(), batch.Zstd)
			expect.Equal(t, what+": records", row.RecordBatches, stored)
		}
	})
}

func TestFetch_FETCH_34_AV_03_versions_of_old_formats_are_not_served(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 1)
		for v := int16(0); v < fetchMin; v++ {
			c := b.dial()
			send[*kmsg.FetchResponse](c, v, fetchOf(0, fetchTopicOf("t", 0, 0)))
			c.wantClosed(fmt.Sprintf("Fetch v%d", v))
		}
		for v := int16(0); v < 3; v++ {
			c := b.dial()
			send[*kmsg.ProduceResponse](c, v, produceOf("t", values([]byte("v"))))
			c.wantClosed(fmt.Sprintf("Produce v%d", v))
		}
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 1)
	})
}

func TestFetch_FETCH_10_a_roll_does_not_end_the_wait_while_nothing_is_readable(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1, "segment.ms", "1")
		b.fill("t", 0, 1)
		req := fetchOf(8000, fetchTopicOf("t", 0, 1))
		req.IsolationLevel = 1
		w := send[*kmsg.FetchResponse](b.client, 11, req)

		time.Sleep(time.Second)
		b.append("t", 0, storage.OriginClient,
			batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(now(), nil, []byte("open")).Build())
		_, took := w.get()
		expect.Equal(t, "response time", took, 8*time.Second)
	})
}
