package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// installing keeps parallel tests from deleting each other's packages.
var installing sync.Mutex

// chromium installs what the browser tests need, and returns the browser's path.
func chromium(t *testing.T) string {
	installing.Lock()
	defer installing.Unlock()
	testkit.NeedPrograms(t, "npm")
	find := func() string {
		debian, _ := exec.LookPath("chromium")
		google, _ := exec.LookPath("google-chrome")
		return cmp.Or(os.Getenv("KBROKER_CHROMIUM"), debian, google)
	}
	install := exec.CommandContext(t.Context(), "./install.sh")
	if find() == "" {
		if _, err := exec.LookPath("apt-get"); err != nil || os.Geteuid() != 0 {
			testkit.MissingSoftware(t, "no Chromium on this machine: install it, or name it in KBROKER_CHROMIUM")
		}
		install.Args = append(install.Args, "chromium")
	}
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install.sh: %v\n%s", err, out)
	}
	return find()
}

// walk runs the walks of some scripts, in their order, with further environment variables. The scripts call stage to
// trigger events outside the browser, and get its result as JSON.
func walk(t *testing.T, browser, scripts string, stage func(event string, query url.Values) any, env ...string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/empty" {
			fmt.Fprint(w, "<!doctype html><title>Empty</title><table><tr><td>Nothing</table>")
			return
		}
		_ = json.NewEncoder(w).Encode(stage(r.URL.Path, r.URL.Query()))
	}))
	defer server.Close()

	pictures := cmp.Or(keptPictures(), t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	walks := exec.CommandContext(ctx, "node", append([]string{"walks.js"}, strings.Fields(scripts)...)...)
	walks.Cancel = func() error { return walks.Process.Signal(os.Interrupt) } // so that it closes the browser
	walks.WaitDelay = 10 * time.Second
	walks.Env = slices.Concat(os.Environ(), env, []string{"KBROKER_CHROMIUM=" + browser, "KBROKER_PICTURES=" + pictures,
		"STAGE=" + server.URL, "MARKUP=" + markup})
	out, err := walks.CombinedOutput()
	t.Logf("\n%s", out)
	check(t, err)
}

func TestBrowser(t *testing.T) {
	browser := chromium(t)
	shop := openShop(t)
	small := proc.Start(t, "--topic", "notes:1")
	events := proc.Start(t, "--data-dir", "memory:")
	source, follower := proc.Start(t, "--topic", "parcels:1"), proc.Start(t)
	readOnly := guarded(t, "--ui", "read")
	damaged := withDamagedLog(t)
	full := withFullDisk(t)
	cluster := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--topic", "copied:3"}})
	callerOf(t, cluster.Nodes[0]).must("POST topics", object{"name": "single", "partitions": 3, "replicas": 1})
	member := client(t, cluster.Nodes[0].Addr, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("copied"))
	testkit.Produce(t, member, &kgo.Record{Topic: "copied", Value: []byte("kept")})
	testkit.Poll(t, member, 1)
	check(t, member.CommitUncommittedOffsets(t.Context()))
	member.Close()
	oddly := client(t, shop.Addr, kgo.ClientID(markup))
	callerOf(t, shop.Broker).must("POST /v1/groups/"+url.PathEscape(markup)+"/offsets",
		object{"topic": "oddities", "offset": "start"})

	careless := client(t, small.Addr, kgo.ClientID("careless"), kgo.RequiredAcks(kgo.NoAck()),
		kgo.DisableIdempotentWrite())
	var busy context.CancelFunc
	loader := client(t, shop.Addr, kgo.ClientID("busy"))
	stage := func(event string, query url.Values) (answer any) {
		switch event {
		case "/fix-billing":
			shop.fixed.Store(true)
		case "/billed":
			answer, _ = shop.billed.Load(query.Get("order"))
		case "/ask-oddly":
			_, answer = oddly.Request(t.Context(), kmsg.NewPtrListGroupsRequest())
		case "/produce-without-acks":
			answer = careless.ProduceSync(t.Context(), &kgo.Record{Topic: "notes"}).FirstErr()
		case "/lose-broker":
			cluster.Nodes[2].Kill()
		case "/lose-majority":
			cluster.Nodes[1].Kill()
			cluster.Nodes[2].Kill()
		case "/accept-loss":
			answer, _ = damaged.Command(t, "cluster", "scrub", "--accept-loss", "orders-0", "--http", damaged.HTTP)
		case "/kill-small":
			small.Kill()
		case "/start-small":
			answer = small.Up()
		case "/begin-load":
			var ctx context.Context
			ctx, busy = context.WithCancel(t.Context())
			go askOften(ctx, loader)
		case "/end-load":
			busy()
		}
		return answer
	}

	callerOf(t, shop.Broker).must("GET about", nil) // starts the sampling, which sees that billing stands still
	// The day comes last: it ends the standstill that the others show.
	walk(t, browser, "scale work finding links strangers looks day", stage,
		"SHOP=http://"+shop.HTTP, "SMALL=http://"+small.HTTP, "READ_ONLY=http://"+readOnly.HTTP,
		"CLUSTER=http://"+cluster.Nodes[0].HTTP, "SOURCE=http://"+source.HTTP, "SOURCE_ADDRESS="+source.Addr,
		"COPY=http://"+follower.HTTP, "DAMAGED=http://"+damaged.HTTP, "FULL=http://"+full.HTTP,
		"EVENTS=http://"+events.HTTP)
	if dir := keptPictures(); dir != "" {
		for _, name := range []string{"group", "records", "requests"} {
			shrink(t, filepath.Join(dir, name+".png"))
		}
	}
}

// keptPictures returns the directory in which pictures are kept, or "".
func keptPictures() string {
	dir := os.Getenv("KBROKER_PICTURES")
	if dir == "" || filepath.IsAbs(dir) {
		return dir
	}
	return filepath.Join("..", "..", dir)
}

func TestBrowser_dialogs(t *testing.T) {
	browser := chromium(t)
	b, source := proc.Start(t, "--data-dir", "memory:"), proc.Start(t, "--data-dir", "memory:")
	follower := proc.Start(t)
	walk(t, browser, "dialogs", nil, "EVENTS=http://"+b.HTTP, "SOURCE=http://"+source.HTTP,
		"SOURCE_ADDRESS="+source.Addr, "COPY=http://"+follower.HTTP,
		"READ_ONLY=http://"+guarded(t, "--ui", "read").HTTP)
}

// withDamagedLog starts a broker that has found a corrupt record in the topic orders.
func withDamagedLog(t *testing.T) *proc.Broker {
	b := proc.Start(t, "--topic", "orders:1", "--topic", "intact:1")
	for _, value := range []string{"first", "second", "third"} {
		callerOf(t, b).must("POST /v1/topics/orders/records", object{"value": value})
	}
	callerOf(t, b).must("POST /v1/topics/orders/roll", object{})
	segment := filepath.Join(b.Dir, "orders-0", "00000000000000000000.log")
	content, err := os.ReadFile(segment)
	check(t, err)
	check(t, os.WriteFile(segment, bytes.Replace(content, []byte("second"), []byte("SECOND"), 1), 0o600))
	if out, err := b.Command(t, "cluster", "scrub", "--http", b.HTTP); err == nil {
		t.Fatalf("the scrub found no damage:\n%s", out)
	}
	return b
}

// withFullDisk starts a production broker whose topic orders has used up the disk budget.
func withFullDisk(t *testing.T) *proc.Broker {
	b := proc.Start(t, "--profile", "production", "--ui", "read", "--disk-budget", "32MiB")
	cl := client(t, b.Addr, kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, cl, "orders", 1, 1, "retention.ms=-1")
	for range 40 { // the last ones are rejected, and retried until the test ends
		cl.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}, nil)
	}
	return b
}

// askOften sends 1,000 requests a second until ctx ends.
func askOften(ctx context.Context, cl *kgo.Client) {
	for began, sent := time.Now(), 0; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for ; sent < int(time.Since(began).Milliseconds()) && ctx.Err() == nil; sent++ {
			_, _ = cl.Broker(1).Request(ctx, &kmsg.MetadataRequest{
				Topics: []kmsg.MetadataRequestTopic{{Topic: new(fmt.Sprintf("tenant-%04d.events", 8+sent%9000))}}})
		}
	}
}
