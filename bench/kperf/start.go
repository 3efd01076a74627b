package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startUp starts a broker with a command. It measures the time until the broker accepts connections, until it responds,
// and until it acknowledges a record. The client sends the same requests as a producer, but without a client library's
// backoffs.
func startUp(args []string) (any, error) {
	fs := flag.NewFlagSet("start", flag.ExitOnError)
	brokers := fs.String("brokers", "127.0.0.1:9092", "address on which the started broker listens")
	settle := fs.Duration("settle", time.Second, "idle time before memory is read")
	fs.Parse(args)
	if fs.NArg() == 0 {
		return nil, fmt.Errorf("no command given after --")
	}
	cmd := exec.Command(fs.Arg(0), fs.Args()[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.SysProcAttr = ownProcessGroup()
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer func() {
		_ = sendSignal(-cmd.Process.Pid, syscall.SIGTERM)
		_ = cmd.Wait()
	}()
	addr := strings.Split(*brokers, ",")[0]
	limit := start.Add(90 * time.Second)
	c, err := dial(addr)
	for ; err != nil; c, err = dial(addr) {
		if time.Now().After(limit) {
			return nil, fmt.Errorf("%s did not respond within 90s", addr)
		}
		time.Sleep(200 * time.Microsecond)
	}
	defer c.Close()
	_ = c.SetDeadline(limit)
	accepted := time.Since(start)
	if err := requestVersions(c); err != nil {
		return nil, err
	}
	responded := time.Since(start)
	if err := firstRecord(c, fmt.Sprintf("kperf-start-%d", start.UnixNano())); err != nil {
		return nil, err
	}
	acknowledged, cpu := time.Since(start), cpuTime(cmd.Process.Pid)
	time.Sleep(*settle)
	u := pids{cmd.Process.Pid}.usage()
	return map[string]any{
		"cmd": "start", "accept_ms": milliseconds(accepted), "answer_ms": milliseconds(responded),
		"first_record_ms": milliseconds(acknowledged), "first_record_cpu_ms": milliseconds(cpu),
		"idle_cpu_ms": milliseconds(cpuTime(cmd.Process.Pid) - cpu), "rss_mb": u.rssMB,
	}, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// firstRecord requests metadata for a new topic, so that the broker auto-creates it, and writes a record to it.
func firstRecord(c *conn, name string) error {
	for {
		request := kmsg.NewPtrMetadataRequest()
		request.SetVersion(9)
		request.AllowAutoTopicCreation = true
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(name)}}
		response := kmsg.NewPtrMetadataResponse()
		if err := exchange(c, request, response); err != nil {
			return err
		}
		if t := response.Topics[0]; t.ErrorCode == 0 && len(t.Partitions) > 0 && t.Partitions[0].Leader >= 0 {
			break
		}
		time.Sleep(200 * time.Microsecond)
	}
	write := kmsg.NewPtrProduceRequest()
	write.SetVersion(9)
	write.Acks, write.TimeoutMillis = -1, 30_000
	write.Topics = []kmsg.ProduceRequestTopic{{Topic: name,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: recordBatch(1, 1)}}}}
	for {
		response := kmsg.NewPtrProduceResponse()
		if err := exchange(c, write, response); err != nil {
			return err
		}
		if response.Topics[0].Partitions[0].ErrorCode == 0 {
			return nil
		}
		time.Sleep(200 * time.Microsecond)
	}
}

// exchange sends a request of a flexible version and reads the response.
func exchange(c *conn, request kmsg.Request, response kmsg.Response) error {
	if _, err := c.Write(c.encode(request)); err != nil {
		return err
	}
	body, err := c.readResponse(true)
	if err != nil {
		return err
	}
	response.SetVersion(request.GetVersion())
	return response.ReadFrom(body)
}
