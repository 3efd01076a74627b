package share

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/scenario"
)

// TestScenarios runs the scripts in testdata on a partition whose log has batches of ten records. Commands:
//
//	load START [FIRST-LAST:STATE*DELIVERIES ...]     what the share coordinator has stored
//	rules [lock=MILLIS] [deliveries=N] [locks=N] [dead-letters]
//	acquire MEMBER MAX [exact] [size=N] [from=OFFSET, where the log has nothing before] [aborted=FIRST] [empty=FIRST]
//	ack MEMBER FIRST-LAST TYPE,... ...               accept, release, reject, gap, renew
//	release MEMBER      write      saved      failed      tick MILLIS      log-start OFFSET
//	dead                buried FIRST-LAST
//
// Each command prints its result, and the partition if it has changed.
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(*testing.T) scenario.Driver {
		d := &driver{rules: Rules{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxInFlight: 2000, Renewals: true}}
		d.p, _ = New(0, nil)
		return d.run
	})
}

type driver struct {
	p     *Partition
	rules Rules
	now   time.Duration
	shown string
}

func (d *driver) run(command string) (out []string) {
	words := strings.Fields(command)
	named, args := map[string]int64{}, []string(nil)
	for _, w := range words[1:] {
		if k, v, ok := strings.Cut(w, "="); ok {
			named[k], _ = strconv.ParseInt(v, 10, 64)
		} else {
			args = append(args, w)
		}
	}
	say := func(format string, a ...any) { out = append(out, fmt.Sprintf(format, a...)) }
	switch words[0] {
	case "load":
		var stored []StateBatch
		for _, a := range args[1:] {
			var s StateBatch
			if _, err := fmt.Sscanf(a, "%d-%d:%d*%d", &s.First, &s.Last, &s.State, &s.Deliveries); err != nil {
				panic(err)
			}
			stored = append(stored, s)
		}
		start, _ := strconv.ParseInt(args[0], 10, 64)
		p, err := New(start, stored)
		if err != nil {
			return []string{err.Error()}
		}
		d.p = p
	case "rules":
		if v, ok := named["lock"]; ok {
			d.rules.LockDuration = time.Duration(v) * time.Millisecond
		}
		if v, ok := named["deliveries"]; ok {
			d.rules.DeliveryLimit = int16(v)
		}
		if v, ok := named["locks"]; ok {
			d.rules.MaxInFlight = v
		}
		d.rules.Unthrottled = named["unthrottled"] == 1
		d.rules.DeadLetters = len(args) > 0
	case "acquire":
		say("%s", d.acquire(args, named))
	case "ack":
		acks := make([]Acknowledgement, 0, len(args))
		for i := 1; i+1 < len(args); i += 2 {
			a := Acknowledgement{}
			a.First, a.Last = offsets(args[i])
			for _, kind := range strings.Split(args[i+1], ",") {
				a.Types = append(a.Types, map[string]int8{"gap": Gap, "accept": Accept, "release": Release, "reject": Reject,
					"renew": Renew}[kind])
			}
			acks = append(acks, a)
		}
		if _, err := d.p.acknowledge(args[0], acks, d.now, &d.rules); err != nil {
			say("%s", err.Message)
		}
	case "release":
		d.p.releaseAll(args[0], &d.rules)
	case "write":
		w, ok := d.p.takeWrite()
		if !ok {
			return []string{"nothing"}
		}
		s := fmt.Sprintf("start %d, %d complete:", w.Start, w.Complete)
		for _, r := range w.Ranges {
			s += fmt.Sprintf(" %d-%d:%s*%d", r.First, r.Last, stateNames[r.State], r.Deliveries)
		}
		say("%s", s)
	case "saved", "failed":
		d.p.onWriteDone(words[0] == "saved")
	case "tick":
		n, _ := strconv.ParseInt(args[0], 10, 64)
		d.now += time.Duration(n) * time.Millisecond
		d.p.expire(d.now, &d.rules)
	case "log-start":
		n, _ := strconv.ParseInt(args[0], 10, 64)
		d.p.advanceLogStart(n)
	case "dead":
		for _, x := range d.p.takeDeadLetters(&d.rules) {
			say("%d-%d*%d rejected=%v", x.First, x.Last, x.Deliveries, x.Rejected)
		}
	case "buried":
		d.p.onDeadLettered(offsets(args[0]))
	default:
		panic("no command " + words[0])
	}
	if now := d.show(); now != d.shown {
		d.shown = now
		say("%s", now)
	}
	return out
}

func offsets(s string) (first, last int64) {
	if _, err := fmt.Sscanf(s, "%d-%d", &first, &last); err != nil {
		panic(err)
	}
	return first, last
}

func (d *driver) acquire(args []string, named map[string]int64) string {
	limit, _ := strconv.ParseInt(args[1], 10, 64)
	size := limit
	if n, ok := named["size"]; ok {
		size = n
	}
	offset, upTo, ok := d.p.Next(limit, &d.rules)
	if !ok {
		return "no more for now"
	}
	var batches []Batch
	for first := max(offset-offset%10, named["from"]); first <= max(upTo, named["from"]); first += 10 {
		aborted, ok := named["aborted"]
		empty, hasEmpty := named["empty"]
		batches = append(batches, Batch{First: first, Last: first + 9, Aborted: ok && aborted == first,
			Empty: hasEmpty && empty == first})
	}
	got := d.p.acquire(Acquisition{Member: args[0], Now: d.now, Rules: &d.rules, MaxRecords: limit, Exact: len(args) > 2,
		BatchSize: size, Offset: offset, Batches: batches})
	s := "got"
	for _, x := range got {
		s += fmt.Sprintf(" %d-%d*%d", x.First, x.Last, x.Deliveries)
	}
	return s
}

var stateNames = []string{"available", "acquired", "acknowledged", "archiving", "archived"}

// show returns the partition's runs.
func (d *driver) show() string {
	s := fmt.Sprintf("%d to %d", d.p.start, d.p.end)
	for _, r := range d.p.runs {
		s += fmt.Sprintf(" | %d-%d %s", r.first, r.last, stateNames[r.state])
		if r.member != "" {
			s += " " + r.member
		}
		if r.deliveries > 0 {
			s += fmt.Sprintf("*%d", r.deliveries)
		}
		if !r.idle() {
			s += "->" + stateNames[r.next]
		}
	}
	return s
}
