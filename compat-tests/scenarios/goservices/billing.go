// Command goservices is the billing service for three Go clients; see ../scenarios_test.go. Its argument names the
// client. It is a module of its own, so that kbroker doesn't depend on these clients.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	flushDelay   = 2500 * time.Millisecond
	pollInterval = 200 * time.Millisecond
)

var topics = []string{"customers", "orders"}

func main() {
	run := map[string]func(context.Context, *billing) error{
		"franz-go": runFranzGo,
		"sarama":   runSarama,
		"kafka-go": runKafkaGo,
	}[os.Args[1]]
	stop := map[string]context.CancelFunc{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if len(words) == 1 {
			stop[words[0]]()
			continue
		}
		ctx, cancel := context.WithCancel(context.Background())
		stop[words[0]] = cancel
		s := &billing{servers: strings.Split(words[1], ","), protocol: words[2], auto: words[3] == "auto",
			bugs: strings.Split(words[4], ","), next: map[string]int64{}, customers: map[string]bool{},
			uncommitted: map[string]int64{}}
		go func() { report(run(ctx, s)) }()
	}
}

func report(err error) {
	if err != nil {
		fmt.Println(err)
	}
}

// billing is the logic of one instance, without a client. Each topic has one partition.
type billing struct {
	servers  []string
	protocol string
	auto     bool
	bugs     []string
	produce  func(invoice string) error

	mu          sync.Mutex // guards the fields below
	next        map[string]int64
	customers   map[string]bool
	buffer      []record
	uncommitted map[string]int64
	flushAt     time.Time
}

type record struct{ topic, value string }

// commit commits offsets by topic. It isn't repeated if it fails, because the records are then delivered again.
type commit func(offsets map[string]int64)

func (s *billing) has(bug string) bool { return slices.Contains(s.bugs, bug) }

func (s *billing) take(ctx context.Context, topic string, offset int64, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.uncommitted) == 0 {
		s.flushAt = time.Now().Add(flushDelay)
	}
	s.uncommitted[topic] = offset + 1
	duplicate := offset < s.next[topic]
	if s.has("offset-gaps") {
		duplicate = offset != s.next[topic]
	}
	if !duplicate || s.has("redelivery") {
		s.next[topic] = offset + 1
		s.buffer = append(s.buffer, record{topic, string(value)})
	}
	if s.auto {
		s.flush(ctx, nil)
	}
}

func (s *billing) flushIfDue(ctx context.Context, commit commit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.uncommitted) > 0 && time.Now().After(s.flushAt) {
		s.flush(ctx, commit)
	}
}

// flushUntilDone calls flushIfDue until the member's session is over.
func (s *billing) flushUntilDone(ctx, session context.Context, commit commit) {
	for {
		select {
		case <-session.Done():
			return
		case <-time.After(pollInterval):
			s.flushIfDue(ctx, commit)
		}
	}
}

// flush handles the buffered records, and commits if none has to wait. The caller holds s.mu.
func (s *billing) flush(ctx context.Context, commit commit) {
	records := s.buffer
	s.buffer = nil
	for _, r := range records {
		switch customer, _, _ := strings.Cut(r.value, ":"); {
		case r.topic == "customers":
			s.customers[customer] = true
		case s.customers[customer]:
			for s.produce(r.value) != nil && !s.has("rejected-batch") && ctx.Err() == nil {
				time.Sleep(pollInterval)
			}
		case !s.has("late-partition"):
			s.buffer = append(s.buffer, r)
		}
	}
	if len(s.buffer) > 0 {
		return
	}
	if !s.auto && len(s.uncommitted) > 0 {
		commit(s.uncommitted)
	}
	clear(s.uncommitted)
}

func (s *billing) revoke(ctx context.Context, revoked []string, commit commit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(revoked) == 0:
	case s.has("rebalance"):
		s.buffer = nil
	default:
		s.flush(ctx, commit)
	}
	for _, topic := range revoked {
		delete(s.uncommitted, topic)
	}
}
