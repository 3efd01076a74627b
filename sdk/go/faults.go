package kbroker

import (
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// Requests is a filter for client requests. A field that is left at its zero value matches every request.
type Requests struct {
	API, Topic, Group, TransactionalID, ClientID string
	Broker                                       int
}

func (r Requests) fields() object {
	return omitZeroFields(object{"api": r.API, "topic": r.Topic, "group": r.Group, "transactionalId": r.TransactionalID,
		"clientId": r.ClientID, "broker": r.Broker})
}

// CountRequests counts the matching requests since the last call of Clean or ClearRequests.
func (k *Kafka) CountRequests(t testing.TB, which Requests) int {
	t.Helper()
	var counted struct{ Count int }
	k.Call(t, "GET", "/requests/count"+query(which.fields()), nil, &counted)
	return counted.Count
}

// ClearRequests clears the request log, so that counts start at 0.
func (k *Kafka) ClearRequests(t testing.TB) {
	t.Helper()
	k.Call(t, "DELETE", "/requests", nil, nil)
}

// Always is the value of Failure.Times that makes all matching requests fail.
const Always = -1

// Failure describes how requests fail.
type Failure struct {
	Error    string        // the name of a Kafka error code
	Delay    time.Duration // the request is executed immediately, and its response is delayed
	Throttle time.Duration // the client is throttled, as by a quota
	Close    string        // the connection is closed "before" or "after" the request is executed
	NoAnswer bool          // the request is executed, but gets no response
	Times    int           // how many requests fail; 0 means 1
	Skip     int           // how many matching requests succeed first
	// More holds any other fields of the control API's POST /faults.
	More map[string]any
}

// Fault is an active rule that makes requests fail. It "hits" a request each time that it is applied.
type Fault struct {
	kafka     *Kafka
	id        int
	finalHits atomic.Pointer[int]
}

// Fail makes requests fail from now on, until the test ends.
func (k *Kafka) Fail(t testing.TB, which Requests, how Failure) *Fault {
	t.Helper()
	rule := omitZeroFields(object{"error": how.Error, "delay": how.Delay, "throttle": how.Throttle, "close": how.Close,
		"noAnswer": how.NoAnswer, "times": how.Times, "skip": how.Skip})
	if how.Times == Always {
		rule["times"] = 0
	}
	maps.Copy(rule, which.fields())
	maps.Copy(rule, how.More)
	var created struct{ ID int }
	k.Call(t, "POST", "/faults", rule, &created)
	f := &Fault{kafka: k, id: created.ID}
	t.Cleanup(func() { f.Remove(t) })
	return f
}

// Hits returns how many requests the fault has hit. After Remove, it returns the final count.
func (f *Fault) Hits(t testing.TB) int {
	t.Helper()
	if final := f.finalHits.Load(); final != nil {
		return *final
	}
	var all []struct{ ID, Hits int }
	f.kafka.Call(t, "GET", "/faults", nil, &all)
	for _, fault := range all {
		if fault.ID == f.id {
			return fault.Hits
		}
	}
	return 0
}

// Wait waits until the fault has hit this many requests.
func (f *Fault) Wait(t testing.TB, hits int) {
	t.Helper()
	f.kafka.Wait(t, Condition{object{"fault": f.id, "hits": hits}})
}

// Remove removes the fault.
func (f *Fault) Remove(t testing.TB) {
	t.Helper()
	if hits := f.Hits(t); f.finalHits.CompareAndSwap(nil, &hits) {
		f.kafka.Call(t, "DELETE", "/faults/"+strconv.Itoa(f.id), nil, nil)
	}
}

// Action is a crash, an operator action or a network failure to apply to a broker.
type Action string

// The actions for Kafka.Broker.
const (
	Kill    Action = "kill"
	Stop    Action = "stop"
	Restart Action = "start" // after Kill or Stop, with its data and at the same address
	Pause   Action = "pause"
	Resume  Action = "resume"
	CutOff  Action = "cutoff"
	Connect Action = "connect"
)

// Broker applies an action to a broker.
func (k *Kafka) Broker(t testing.TB, id int, action Action) {
	t.Helper()
	k.Call(t, "POST", fmt.Sprintf("/brokers/%d/%s", id, action), nil, nil)
}

// Leader returns the ID of the broker that leads a partition.
func (k *Kafka) Leader(t testing.TB, topic string, partition int) int {
	t.Helper()
	var info struct{ Partitions []struct{ Leader int } }
	k.Call(t, "GET", topicPath(topic), nil, &info)
	if partition < 0 || partition >= len(info.Partitions) {
		t.Fatalf("kbroker: topic %s has no partition %d", topic, partition)
	}
	return info.Partitions[partition].Leader
}

// omitZeroFields removes the fields that have their zero value, and converts durations to strings.
func omitZeroFields(fields object) object {
	for name, value := range fields {
		if value == "" || value == 0 || value == false || value == time.Duration(0) {
			delete(fields, name)
		} else if d, ok := value.(time.Duration); ok {
			fields[name] = d.String()
		}
	}
	return fields
}

func query(fields object) string {
	values := url.Values{}
	for name, value := range fields {
		values.Set(name, fmt.Sprint(value))
	}
	return "?" + values.Encode()
}
