package faults

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

// failing is a server whose requests fail according to its fault rules.
type failing struct {
	List
	t       *testing.T
	nc      net.Conn
	r       *bufio.Reader
	network memnet.Network
}

// serve starts an in-memory server. If handle is nil, each response has the rows of its request.
func serve(t *testing.T, handle func(*wire.Request)) *failing {
	t.Helper()
	if handle == nil {
		handle = func(r *wire.Request) {
			resp := message.Rejection{Match: func(message.Row) bool { return true }}.Response(r.Body)
			if resp == nil {
				resp = r.Body.ResponseKind()
			}
			r.Reply(resp)
		}
	}
	f := &failing{t: t}
	s := wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: handle})
	t.Cleanup(f.Attach(s, 1, func() Broker { return catalog{"orders", "bills"} }))
	l, err := f.network.Listen("127.0.0.1:9092")
	testkit.Check(t, err)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, []wire.Listener{{Name: "PLAINTEXT", Net: l}}) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	f.connect()
	return f
}

func (f *failing) connect() {
	f.t.Helper()
	nc, err := f.network.DialContext(f.t.Context(), "tcp", "127.0.0.1:9092")
	if err != nil {
		f.t.Fatal(err)
	}
	f.nc, f.r = nc, bufio.NewReader(nc)
}

// ask sends a request and returns the response, or nil if the connection is closed.
func (f *failing) ask(req kmsg.Request) kmsg.Response {
	f.t.Helper()
	if _, err := f.nc.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 7)); err != nil {
		f.t.Fatal(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(f.r, size[:]); err != nil {
		return nil
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(f.r, body); err != nil {
		f.t.Fatal(err)
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	body = body[4:]
	if resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		f.t.Fatalf("%T version %d: %v", req, req.GetVersion(), err)
	}
	return resp
}

// naming fills in the topics, partitions and other rows that a request can name.
func naming(v reflect.Value) {
	for i := range v.NumField() {
		of := v.Field(i)
		switch of.Kind() {
		case reflect.Slice:
			if of.Type().Elem().Kind() == reflect.Uint8 {
				continue
			}
			of.Set(reflect.MakeSlice(of.Type(), 1, 1))
			switch row := of.Index(0); row.Kind() {
			case reflect.Struct:
				naming(row)
			case reflect.String:
				row.SetString("orders")
			}
		case reflect.String:
			of.SetString("orders")
		case reflect.Pointer:
			if of.Type().Elem().Kind() == reflect.String {
				of.Set(reflect.ValueOf(new("orders")))
			}
		case reflect.Array:
			of.Set(reflect.ValueOf(idOf("orders")))
		}
	}
}

func TestFaults_every_version_of_every_API_can_fail(t *testing.T) {
	f := serve(t, nil)
	for _, api := range handlers.APIs() {
		for version := api.Min; version <= api.Max; version++ {
			for _, code := range []string{"UNKNOWN_SERVER_ERROR", "UNKNOWN_TOPIC_OR_PARTITION"} {
				req := kmsg.RequestForKey(int16(api.Key))
				naming(reflect.ValueOf(req).Elem())
				req.SetVersion(version)
				if p, ok := req.(*kmsg.ProduceRequest); ok {
					p.Acks = -1
				}
				id := mustAdd(t, &f.List, Rule{API: api.Key.Name(), Error: code})
				resp := f.ask(req)
				if resp == nil {
					t.Fatalf("%s version %d ended the connection", api.Key.Name(), version)
				}
				want, _ := message.ErrorCode(code)
				rows := message.Rows(resp)
				if !slices.ContainsFunc(rows, func(r message.Row) bool { return r.ErrorCode != nil && *r.ErrorCode == want }) &&
					!(api.Key == kmsg.DescribeLogDirs) { // the errors are those of directories, of which there are none here
					t.Errorf("%s version %d, %s: no error in %+v", api.Key.Name(), version, code, resp)
				}
				if hit, err := f.Get(id); err != nil || hit.Hits != 1 || len(hit.Requests[0].Request) == 0 {
					t.Errorf("%s version %d, %s: hits %+v, %v", api.Key.Name(), version, code, hit, err)
				}
			}
		}
	}
}

func TestFaults_install_no_interceptor_without_faults(t *testing.T) {
	f := serve(t, nil)
	id := mustAdd(t, &f.List, Rule{Observe: true, Times: Always})
	f.ask(commit("billing", 1))
	f.Remove(id)
	f.ask(commit("billing", 1))
	id = mustAdd(t, &f.List, Rule{Observe: true, Times: Always})
	f.ask(commit("billing", 1))
	if state, err := f.Get(id); err != nil || state.Hits != 1 {
		t.Errorf("the observing fault: got %+v, %v, want 1 hit", state, err)
	}
}

func TestFaults_error_closes_the_connection_if_there_is_no_response(t *testing.T) { // PROD-02
	produced := make(chan int, 2)
	f := serve(t, func(r *wire.Request) {
		produced <- len(r.Body.(*kmsg.ProduceRequest).Topics[0].Partitions)
		r.NoReply()
	})
	req := kmsg.NewPtrProduceRequest()
	req.Version = 9
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 0}, {Partition: 1}}}}
	mustAdd(t, &f.List, Rule{API: "Produce", Topic: "orders", Partition: new(int32(1)), Error: "NOT_LEADER_OR_FOLLOWER"})
	if resp := f.ask(req); resp != nil {
		t.Errorf("got %+v", resp)
	}
	if n := <-produced; n != 1 {
		t.Errorf("%d partitions were written, want the other one", n)
	}
	f.connect()
	mustAdd(t, &f.List, Rule{API: "Produce", Error: "NOT_LEADER_OR_FOLLOWER"})
	if resp := f.ask(req); resp != nil || len(produced) != 0 {
		t.Errorf("got %+v, and %d more requests were handled", resp, len(produced))
	}
}

func TestFaults_errors_in_responses_that_cover_all_topics(t *testing.T) {
	f := serve(t, func(r *wire.Request) {
		resp := kmsg.NewPtrMetadataResponse()
		for _, name := range []string{"bills", "orders"} {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: &name, TopicID: idOf(name),
				Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 0, Leader: 1},
					{Partition: 1, Leader: 1, Replicas: []int32{1}}}})
		}
		r.Reply(resp)
	})
	all := kmsg.NewPtrMetadataRequest()
	all.Version = 12
	mustAdd(t, &f.List, Rule{Topic: "orders", Partition: new(int32(1)), Error: "LEADER_NOT_AVAILABLE"})
	topics := f.ask(all).(*kmsg.MetadataResponse).Topics
	if p := topics[1].Partitions; p[0].ErrorCode != 0 || p[0].Leader != 1 || p[1].ErrorCode != 5 || p[1].Leader != -1 ||
		len(p[1].Replicas) != 1 || topics[0].Partitions[1].ErrorCode != 0 {
		t.Errorf("got %+v", topics)
	}
	mustAdd(t, &f.List, Rule{API: "Metadata", Topic: "bills", Error: "LEADER_NOT_AVAILABLE"})
	topics = f.ask(all).(*kmsg.MetadataResponse).Topics
	if topics[0].ErrorCode != 5 || *topics[0].Topic != "bills" || len(topics[0].Partitions) != 0 ||
		topics[1].ErrorCode != 0 {
		t.Errorf("got %+v", topics)
	}
}
