package console_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/console"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// fixture is a console and its brokers in a synctest bubble. The console connects as a client, so faults apply to it.
type fixture struct {
	t       *testing.T
	brokers *localcluster.Cluster
	cfg     console.Config
	client  *kgo.Client
	admin   *kadm.Client
	handler http.Handler
	// view is the console's view of the cluster, and endView ends it.
	view    *view
	endView context.CancelFunc
}

type view struct {
	ctx     context.Context
	image   func() *metadata.Image
	brokers *localcluster.Cluster
}

func (v *view) Image() *metadata.Image   { return v.image() }
func (v *view) Context() context.Context { return v.ctx }
func (v *view) NowMillis() int64         { return time.Now().UnixMilli() }

func (v *view) Connect() func(context.Context, int32) (net.Conn, error) {
	return func(ctx context.Context, node int32) (net.Conn, error) {
		return v.brokers.Dial(ctx, "tcp", v.brokers.Addr(int(node)))
	}
}

// withConsole runs a test with one broker, and topics in the form NAME:PARTITIONS.
func withConsole(t *testing.T, topics string, test func(*fixture)) {
	withCluster(t, localcluster.Spec{}, topics, test)
}

func withCluster(t *testing.T, spec localcluster.Spec, topics string, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		spec.InProcess, spec.Logger = true, slog.New(slog.DiscardHandler)
		spec.Flags = map[string][]string{"topic": strings.Fields(topics), "log-level": {"error"}}
		brokers, err := localcluster.Start(t.Context(), spec)
		testkit.Check(t, err)
		var running sync.WaitGroup
		t.Cleanup(func() {
			running.Wait()
			testkit.Check(t, brokers.Close())
		})
		f := &fixture{t: t, brokers: brokers}
		f.newView()
		f.cfg = console.Config{Version: "1.2.3", NodeID: 1, Writes: true, Addresses: brokers.Addrs, Go: running.Go,
			Cluster: func() console.Cluster { return f.view }, Journal: brokers.Control().Journal(),
			Registry: brokers.Broker(1).Registry(), SchemaTopic: "_schemas"}
		f.serve(httpauth.Config{})
		f.client = f.newClient()
		f.admin = kadm.NewClient(f.client)
		test(f)
	})
}

func (f *fixture) newView() {
	f.view = &view{image: f.brokers.Broker(1).ControlledBrokers()[0].Node().Image, brokers: f.brokers}
	f.view.ctx, f.endView = context.WithCancel(f.t.Context())
}

// serve replaces the console with one that has the current f.cfg.
func (f *fixture) serve(cfg httpauth.Config) {
	f.handler = httpauth.New(cfg).Authenticate(console.New(f.cfg), func(w http.ResponseWriter, status int, _ string) {
		w.WriteHeader(status)
	})
}

// allowOnly makes the caller a user with only these permissions, such as "READ TOPIC orders".
func (f *fixture) allowOnly(permissions ...string) {
	f.serve(httpauth.Config{Password: func(string, string) bool { return true },
		Allowed: func(_ *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
			return slices.Contains(permissions, op.String()+" "+kind.String()+" "+name)
		}})
}

func (f *fixture) newClient(opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(f.t, append([]kgo.Opt{kgo.SeedBrokers(f.brokers.Addrs()...), kgo.Dialer(f.brokers.Dial),
		kgo.ClientID("app"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression())}, opts...)...)
}

func (f *fixture) produce(topic string, partition int32, values ...string) {
	f.t.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	testkit.Produce(f.t, f.client, records...)
}

func (f *fixture) commit(group, topic string, partition int32, offset int64) {
	f.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, offset, -1)
	testkit.Check(f.t, f.admin.CommitAllOffsets(f.t.Context(), group, offsets))
}

// fail adds a fault for the console's requests.
func (f *fixture) fail(rule faults.Rule) {
	f.t.Helper()
	rule.ClientID = "kbroker-console"
	_, err := f.brokers.Control().Fail(f.t.Context(), rule)
	testkit.Check(f.t, err)
}

// call makes a call such as `POST topics {"name": "orders"}`. A path without a leading slash is under /ui/api.
func (f *fixture) call(call string) *httptest.ResponseRecorder {
	method, rest, _ := strings.Cut(call, " ")
	path, body, _ := strings.Cut(rest, " ")
	if path[0] != '/' {
		path = "/ui/api/" + path
	}
	r := httptest.NewRequestWithContext(f.t.Context(), method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("alice", "secret")
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r)
	return w
}

// expect makes a call that must succeed, with a response that has the fields of want. It returns the response's fields.
func (f *fixture) expect(call, want string) map[string]any {
	f.t.Helper()
	w := f.call(call)
	var got, wanted any
	testkit.Check(f.t, json.Unmarshal([]byte(want), &wanted))
	if w.Code != http.StatusOK || json.Unmarshal(w.Body.Bytes(), &got) != nil || !hasFields(got, wanted) {
		f.t.Fatalf("%.200s: %d %.3000s\nwant %s", call, w.Code, w.Body, want)
	}
	fields, _ := got.(map[string]any)
	return fields
}

// hasFields compares JSON values, and ignores the fields that want lacks. null also matches a missing field.
func hasFields(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		for name, value := range want {
			ok = ok && hasFields(got[name], value)
		}
		return ok
	case []any:
		got, ok := got.([]any)
		return ok && slices.EqualFunc(got, want, hasFields)
	}
	return got == want
}

// rejects makes calls that must fail with a status and an error message.
func (f *fixture) rejects(status int, calls ...string) {
	f.t.Helper()
	for _, call := range calls {
		w := f.call(call)
		var got struct{ Error string }
		if w.Code != status || json.Unmarshal(w.Body.Bytes(), &got) != nil || got.Error == "" {
			f.t.Errorf("%.200s: %d %.500s, want %d", call, w.Code, w.Body, status)
		}
	}
}

// expectColumn checks one field of all rows of a list. A field inside another is written as "value.text".
func (f *fixture) expectColumn(call, field, want string) {
	f.t.Helper()
	rows, _ := f.expect(call, `{}`)["rows"].([]any)
	got := make([]string, len(rows))
	for i, value := range rows {
		for name := range strings.SplitSeq(field, ".") {
			value = value.(map[string]any)[name]
		}
		got[i] = strings.Trim(encode(value), `"`)
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("%s: %s is %q, want %q", call, field, strings.Join(got, " "), want)
	}
}

func encode(value any) string { return string(testkit.Must(json.Marshal(value))) }
