package helm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// patience is how long anything may take on a busy machine.
const patience = 90 * time.Second

// pod is a broker with the variables and files that Kubernetes would give it. Only its addresses are others.
type pod struct {
	*proc.Broker
	t        *testing.T
	registry string
	// root has the pod's files.
	root string
}

// pods returns three pods that don't run yet.
func pods(t *testing.T) (all []pod) {
	t.Setenv("KBROKER_BIN", proc.Binary(t))
	for _, b := range proc.NewCluster(t, proc.ClusterConfig{Nodes: 3}).Nodes {
		b.Drop("--node-id")
		b.Drop("--bootstrap-expect")
		all = append(all, pod{b, t, testkit.FreeAddr(t), t.TempDir()})
	}
	return all
}

// unverified matches the loopback addresses for which commands skip the check of certificates. Pods are reached by
// verifiedHost instead, which resolves to the same address, so that a missing CA fails here as it does in Kubernetes.
const unverified, verifiedHost = "127.0.0.1:", "LocalHost:"

func verified(address string) string { return strings.Replace(address, unverified, verifiedHost, 1) }

func write(t *testing.T, path, text string) {
	testkit.Check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testkit.Check(t, os.WriteFile(path, []byte(text), 0o700))
}

// environment writes the Secrets that a pod mounts below root, and returns shell lines that export its variables.
// replace has pairs of a text in them and its local counterpart.
func (r release) environment(t *testing.T, spec podSpec, index int, root string, replace ...string) (script string) {
	c := spec.Containers[0]
	for _, mount := range c.Mounts {
		for _, volume := range spec.Volumes {
			for key, text := range r.secrets[volume.Secret.Name] {
				items := volume.Secret.Items
				if volume.Name == mount.Name && (items == nil || slices.Contains(items, struct{ Key string }{key})) {
					write(t, filepath.Join(root, mount.Path, key), text)
				}
			}
		}
	}
	fields := map[string]string{"metadata.name": fmt.Sprint(r.name, "-", index),
		"metadata.labels['apps.kubernetes.io/pod-index']": fmt.Sprint(index)}
	here := strings.NewReplacer(append(replace, "/etc/kbroker/", root+"/etc/kbroker/")...)
	for _, e := range c.Env {
		value := here.Replace(e.Value) + fields[e.From.Field.Path] + r.secrets[e.From.Secret.Name][e.From.Secret.Key] +
			r.configs[e.From.Config.Name][e.From.Config.Key]
		script += fmt.Sprintf("export %s='%s'\n", e.Name, strings.ReplaceAll(value, "'", `'\''`))
	}
	return script
}

// begin starts the pod with this index of a release.
func (p pod) begin(r release, index int) {
	// The image sets these, to its own addresses.
	script := fmt.Sprintf("#!/bin/sh\nexport KBROKER_LISTEN=%s KBROKER_HTTP=%s KBROKER_REGISTRY_LISTEN=%s\n", p.Addr,
		p.HTTP, p.registry)
	script += r.environment(p.t, r.pod, index, p.root, "$(POD_NAME).kbroker.shop.svc:9092", verified(p.Addr),
		"kbroker.shop.svc:7946", p.GossipAddr())
	write(p.t, p.root+"/kbroker", script+fmt.Sprintf("exec '%s' \"$@\"\n", proc.Binary(p.t)))
	p.Use(p.root + "/kbroker")
	testkit.Check(p.t, p.Begin())
}

// runJob runs the container of a job. replace has pairs of a text in its arguments and the local counterpart.
func (r release) runJob(t *testing.T, job podSpec, replace ...string) string {
	t.Helper()
	args := []string{"-c", r.environment(t, job, 0, t.TempDir()) + `exec "$@"`, "sh", proc.Binary(t)}
	for _, arg := range job.Containers[0].Args {
		args = append(args, strings.NewReplacer(replace...).Replace(arg))
	}
	out, err := exec.CommandContext(t.Context(), "/bin/sh", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("the job's command %v: %v\n%s", args[4:], err, out)
	}
	return string(out)
}

// exec runs a command as kubectl exec would, until it succeeds and prints all of these texts.
func (p pod) exec(line string, texts ...string) {
	p.t.Helper()
	testkit.Eventually(p.t, patience, func() error {
		out, err := p.Command(p.t, strings.Fields(line)...)
		if strings.Contains(out, "% full: add capacity") && strings.Contains(out, "unhealthy: 1 problem") {
			err = nil // the only problem is that the test machine's disk is nearly full
		}
		for _, text := range texts {
			if err == nil && !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				err = fmt.Errorf("no %q", text)
			}
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("kbroker %s: %w\n%s", line, err, out)
		if !p.Running() {
			return testkit.Permanent(err)
		}
		return err
	})
}

// get returns the status of an answer.
func get(t *testing.T, address string, trust *tls.Config) int {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}, Timeout: patience}
	response, err := client.Do(testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

func (p pod) checkProbes(r release, trust *tls.Config) {
	for _, probe := range []probe{r.pod.Containers[0].Liveness, r.pod.Containers[0].Readiness} {
		address := strings.ToLower(probe.Get.Scheme) + "://" + p.HTTP + probe.Get.Path
		testkit.Eventually(p.t, patience, func() error {
			if status := get(p.t, address, trust); status != http.StatusOK {
				return fmt.Errorf("%s: %d", address, status)
			}
			return nil
		})
	}
}

func TestBrokers_one_becomes_three_by_an_upgrade(t *testing.T) {
	one, three, all := render(t), render(t, "--set", "replicas=3"), pods(t)
	three.secrets = one.secrets // an upgrade keeps them
	broker := " --broker " + all[0].Addr
	all[0].begin(one, 0)
	all[0].exec("status")
	all[0].checkProbes(one, nil)
	all[0].exec("topic create orders -p 3" + broker)
	all[0].exec("produce orders first" + broker)
	all[1].begin(three, 1)
	all[2].begin(three, 2)
	all[2].exec("cluster status", "partitions 3,", " 0 active", " 1 active", " 2 active")
	if !reflect.DeepEqual(one.pod, three.pod) {
		t.Error("scaling changes the pod template, which restarts the other pods")
	}
	all[0].exec("cluster status")
	all[0].exec("cluster spread", "done")
	all[0].Stop()
	all[1].exec("consume orders --from-beginning --max-messages 1 --timeout-ms 5000 --broker "+all[1].Addr, "first")
}

// kubectl scale changes the number of pods, and nothing that they are started with.
func TestBrokers_pods_added_by_kubectl_scale_wait_for_the_first(t *testing.T) {
	one, all := render(t), pods(t)
	all[1].begin(one, 1)
	testkit.Eventually(t, patience, func() error {
		if out, _ := all[1].Command(t, "status"); !strings.Contains(out, "waiting to join the cluster of pod 0") {
			return fmt.Errorf("status of pod 1 without pod 0: got %q, want that it waits for pod 0", out)
		}
		return nil
	})
	all[0].begin(one, 0)
	all[2].begin(one, 2)
	all[1].exec("cluster status", " 0 active", " 1 active", " 2 active")
}

func TestBrokers_three_with_TLS_users_and_the_registry(t *testing.T) {
	const password = `it's "$(odd)": #1`
	values := t.TempDir() + "/values.yaml"
	if err := os.WriteFile(values, fmt.Appendf(nil, "users: [{name: admin, password: %q}]\n"+
		"settings: {log.retention.ms: 259200000, log.cleaner.min.cleanable.ratio: 0.25, delete.topic.enable: false}",
		password), 0o600); err != nil {
		t.Fatal(err)
	}
	r, all := render(t, "-f", production, "-f", values), pods(t)
	for i, p := range all {
		p.begin(r, i)
	}
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM([]byte(r.secrets["kbroker-tls"]["ca.crt"]))
	trust := func(name string) *tls.Config { return &tls.Config{RootCAs: authority, ServerName: name} }
	for i, p := range all {
		p.exec("status")
		p.checkProbes(r, trust(fmt.Sprintf("kbroker-%d.kbroker.shop.svc", i)))
	}
	all[0].exec("config --running", "log.retention.ms 259200000", "log.cleaner.min.cleanable.ratio 0.25",
		"delete.topic.enable false")
	all[0].exec("topic create orders -p 3 --tls --user-file " + all[0].root + "/etc/kbroker/users/users --broker " +
		all[0].Addr)
	all[0].exec("cluster spread")

	opts := []kgo.Opt{kgo.SeedBrokers(all[0].Addr), kgo.DialTLSConfig(trust("kbroker.shop.svc"))}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	user := testkit.Must(kgo.NewClient(append(opts, kgo.SASL(scram.Auth{User: "admin",
		Pass: password}.AsSha256Mechanism()))...))
	defer user.Close()
	if err := user.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Error(err)
	}
	stranger := testkit.Must(kgo.NewClient(opts...))
	defer stranger.Close()
	if stranger.Ping(ctx) == nil {
		t.Error("a client needs no login")
	}

	if status := get(t, "https://"+all[1].HTTP+"/metrics", trust("kbroker.shop.svc")); status != http.StatusOK {
		t.Errorf("the service monitor gets %d", status)
	}
	subjects, registry := all[1].registry+"/subjects", trust("kbroker-registry.shop.svc")
	if status := get(t, "https://"+subjects, registry); status != http.StatusUnauthorized {
		t.Errorf("the registry answers a stranger with %d", status)
	}
	if status := get(t, "https://"+url.UserPassword("admin", password).String()+"@"+subjects,
		registry); status != http.StatusOK {
		t.Errorf("the registry answers a user with %d", status)
	}
}
