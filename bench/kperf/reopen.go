package main

import (
	"flag"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reopen starts a broker with an existing log, and looks up an offset by timestamp. The command must preserve its data.
func reopen(args []string) (any, error) {
	fs := flag.NewFlagSet("reopen", flag.ExitOnError)
	brokers := fs.String("brokers", "127.0.0.1:9092", "address on which the started broker listens")
	name := fs.String("topic", "kperf", "topic whose partition 0 is queried")
	at := fs.Int64("at", 0, "timestamp to look up, in Unix milliseconds")
	fs.Parse(args)
	if fs.NArg() == 0 {
		return nil, fmt.Errorf("no command given after --")
	}
	b := &child{args: fs.Args(), addr: strings.Split(*brokers, ",")[0]}
	defer b.end(syscall.SIGTERM)
	if _, err := b.start(); err != nil {
		return nil, err
	}
	c, err := dial(b.addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	offset, err := offsetFor(c, *name, *at)
	if err != nil {
		return nil, err
	}
	took, used := time.Since(b.started), cpuTime(b.cmd.Process.Pid)
	if offset < 0 {
		return nil, fmt.Errorf("topic %s has no record at or after that timestamp", *name)
	}
	return map[string]any{"cmd": "reopen", "found_ms": milliseconds(took), "unit": "us of CPU per start",
		"cost": float64(used.Nanoseconds()) / 1000}, nil
}

// offsetFor returns the offset of the first record in partition 0 at or after a timestamp.
func offsetFor(c *conn, topic string, millis int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(6)
	req.ReplicaID = -1
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Timestamp = millis
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp := kmsg.NewPtrListOffsetsResponse()
	if err := roundTrip(c, req, resp); err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}
