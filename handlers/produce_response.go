package handlers

import (
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// plainProduceBody encodes a response whose partitions have only error codes, offsets and timestamps, which is nearly
// every response. It produces the same bytes as kmsg without allocating its structs.
func plainProduceBody(version int16, topics []produceTopic) wire.Body {
	size := 16
	for i := range topics {
		size += 24 + len(topics[i].name) + 40*len(topics[i].rows)
	}
	e := encoder{buf: make([]byte, 0, size), flexible: version >= 9}
	e.arrayLen(len(topics))
	for i := range topics {
		t := &topics[i]
		if version >= 13 {
			e.buf = append(e.buf, t.id[:]...)
		} else {
			e.string(t.name)
		}
		e.arrayLen(len(t.rows))
		for j := range t.rows {
			row := &t.rows[j]
			e.int32(row.partition)
			e.errorCode(row.code)
			e.int64(row.info.FirstOffset)
			if version >= 2 {
				e.int64(row.info.LogAppendTimeMillis)
			}
			if version >= 5 {
				e.int64(row.info.LogStartOffset)
			}
			if version >= 8 {
				e.arrayLen(0)
				e.nullString()
			}
			e.noTags()
		}
		e.noTags()
	}
	if version == 0 { // v0 has no throttle time
		return e.body([]vfs.Chunk{{Bytes: e.buf}})
	}
	throttle := len(e.buf)
	e.int32(0)
	e.noTags()

	body := e.body([]vfs.Chunk{{Bytes: e.buf}})
	body.ThrottleMillis = e.buf[throttle : throttle+4]
	return body
}

// respond sends the response.
func (p *produceCall) respond() {
	if p.plain {
		p.r.ReplyBody(plainProduceBody(p.r.Version, p.topics))
		return
	}
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = p.r.Version
	img := p.h.Metadata.ApplyingImage()
	leaders := map[int32]bool{}
	for _, t := range p.topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.name, t.id
		rt.Partitions = make([]kmsg.ProduceResponseTopicPartition, 0, len(t.rows))
		for _, row := range t.rows {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.ErrorCode = row.partition, row.code
			rp.BaseOffset, rp.LogAppendTime, rp.LogStartOffset = row.info.FirstOffset, row.info.LogAppendTimeMillis,
				row.info.LogStartOffset
			rp.ErrorMessage = row.message
			for _, e := range row.records {
				re := kmsg.NewProduceResponseTopicPartitionErrorRecord()
				re.RelativeOffset = e.BatchIndex
				if e.Message != "" {
					re.ErrorMessage = &e.Message
				}
				rp.ErrorRecords = append(rp.ErrorRecords, re)
			}
			// From v10 on, tell the client which broker now leads the partition (PROD-27).
			if p.r.Version >= 10 && row.code == kerr.NotLeaderForPartition.Code {
				if info := p.h.leaderHint(img, row.code, t.name, t.id, row.partition); info != nil {
					rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = info.Leader, info.LeaderEpoch
					leaders[info.Leader] = true
				}
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	for id := range leaders {
		if host, port, ok := p.h.endpointIn(img, p.r, id); ok {
			b := kmsg.NewProduceResponseBroker()
			b.NodeID, b.Host, b.Port, b.Rack = id, host, port, img.Broker(id).Rack
			resp.Brokers = append(resp.Brokers, b)
		}
	}
	p.r.Reply(resp)
}
