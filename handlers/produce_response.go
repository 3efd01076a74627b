package handlers

import (
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// respond sends the response.
func (p *produceCall) respond() {
	if p.needsFullResponse {
		p.r.Reply(p.fullResponse())
		return
	}
	p.r.ReplyBody(plainProduceBody(p.r.Version, p.topics))
}

// fullResponse returns the response with all details of its errors.
func (p *produceCall) fullResponse() *kmsg.ProduceResponse {
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = p.r.Version
	img := p.h.Metadata.ApplyingImage()

	leaders := map[int32]bool{}
	for _, t := range p.topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.name, t.id
		rt.Partitions = make([]kmsg.ProduceResponseTopicPartition, 0, len(t.rows))
		for _, row := range t.rows {
			rp := row.toResponse()
			// Tell the client which broker now leads the partition (rule PROD-27 in kafka-rules.md).
			if p.r.Version >= produceLeaderHintSince && row.code == kerr.NotLeaderForPartition.Code {
				if info := p.h.leaderHint(img, row.code, t.name, t.id, row.partition); info != nil {
					rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = info.Leader, info.LeaderEpoch
					leaders[info.Leader] = true
				}
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}

	// With the leaders' addresses, the client can retry without a Metadata request.
	for id := range leaders {
		if host, port, ok := p.h.endpointIn(img, p.r, id); ok {
			b := kmsg.NewProduceResponseBroker()
			b.NodeID, b.Rack = id, img.Broker(id).Rack
			b.Host, b.Port = host, port
			resp.Brokers = append(resp.Brokers, b)
		}
	}
	return resp
}

func (row *produceRow) toResponse() kmsg.ProduceResponseTopicPartition {
	rp := kmsg.NewProduceResponseTopicPartition()
	rp.Partition = row.partition
	rp.BaseOffset = row.info.FirstOffset
	rp.LogAppendTime = row.info.LogAppendTimeMillis
	rp.LogStartOffset = row.info.LogStartOffset
	rp.ErrorCode, rp.ErrorMessage = row.code, row.message

	for _, e := range row.recordErrors {
		re := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		re.RelativeOffset = e.BatchIndex
		if e.Message != "" {
			re.ErrorMessage = &e.Message
		}
		rp.ErrorRecords = append(rp.ErrorRecords, re)
	}
	return rp
}

// Approximate encoded sizes of a response without its entries, a topic entry (excluding the topic name), and a
// partition entry.
const encodedProduceFrame, encodedProduceTopic, encodedProduceRow = 16, 24, 40

// plainProduceBody encodes a response whose partitions have only error codes, offsets and timestamps, which is nearly
// every response. It produces the same bytes as kmsg without allocating its structs.
func plainProduceBody(version int16, topics []produceTopic) wire.Body {
	size := encodedProduceFrame
	for i := range topics {
		size += encodedProduceTopic + len(topics[i].name) + encodedProduceRow*len(topics[i].rows)
	}
	e := encoder{buf: make([]byte, 0, size), flexible: version >= 9}

	e.arrayLen(len(topics))
	for i := range topics {
		t := &topics[i]
		if version >= produceTopicIDsSince {
			e.buf = append(e.buf, t.id[:]...)
		} else {
			e.string(t.name)
		}
		e.arrayLen(len(t.rows))
		for j := range t.rows {
			t.rows[j].encodePlain(&e, version)
		}
		e.noTags()
	}
	if version == 0 { // v0 has no throttle time
		return e.body([]vfs.Chunk{{Bytes: e.buf}})
	}

	throttleAt := len(e.buf)
	e.int32(0) // package wire fills in the throttle time
	e.noTags()

	body := e.body([]vfs.Chunk{{Bytes: e.buf}})
	body.ThrottleMillis = e.buf[throttleAt : throttleAt+4]
	return body
}

func (row *produceRow) encodePlain(e *encoder, version int16) {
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
		e.arrayLen(0)  // record errors
		e.nullString() // error message
	}
	e.noTags()
}
