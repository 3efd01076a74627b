package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// serviceNames are the DNS names of a headless service that also publishes pods that aren't ready: one name for each
// pod, and one for all.
type serviceNames struct {
	mu   sync.Mutex
	pods map[string]string
	// late holds the pods whose names don't resolve yet. After each lookup, one of them becomes resolvable.
	late [][2]string // pod and address
}

func (s *serviceNames) set(pod, ip string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pods[pod] = ip
}

func (s *serviceNames) setLate(pod, ip string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.late = append(s.late, [2]string{pod, ip})
}

func (s *serviceNames) LookupIPAddr(_ context.Context, host string) (found []net.IPAddr, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pod, ip := range s.pods {
		if host == "kbroker.test" || host == pod+".kbroker.test" {
			found = append(found, net.IPAddr{IP: net.ParseIP(ip)})
		}
	}
	if len(s.late) > 0 {
		s.pods[s.late[0][0]] = s.late[0][1]
		s.late = s.late[1:]
	}
	if len(found) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return found, nil
}

// Pods start like those of packaging/kubernetes/three-brokers.yaml. Their names appear late and one after the other,
// and each pod has a new address after every restart.
func TestKubernetes_pods_form_a_cluster_and_find_one_another_at_new_addresses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("loopback has one address here")
	}
	free := testkit.FreeAddr(t)
	_, port, _ := net.SplitHostPort(free)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	clusterID := ""
	for life := range 2 {
		names := &serviceNames{pods: map[string]string{}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		brokers, errs := make([]*Broker, 3), make([]error, 3)
		var pods sync.WaitGroup
		for n := range 3 {
			pods.Go(func() {
				pod, ip := fmt.Sprint("kbroker-", n), fmt.Sprintf("127.77.%d.%d", life+1, 10+(n+life)%3)
				names.setLate(pod, ip)
				cfg := configtest.New(t, map[string]string{
					"node-id": fmt.Sprint(n), "data-dir": dirs[n], "gossip": net.JoinHostPort(ip, port), "internal": ip + ":0",
					"join": "kbroker.test:" + port, "bootstrap-expect": "3", "cluster-key": testKey,
					"kafka:offsets.topic.num.partitions": "4", "kafka:transaction.state.log.num.partitions": "4",
				})
				brokers[n], errs[n] = StartWith(ctx, cfg, slog.New(slog.NewTextHandler(&testkit.Output{}, nil)),
					Options{Resolver: names})
			})
		}
		pods.Wait()
		for n, b := range brokers {
			if errs[n] != nil {
				t.Fatalf("life %d, pod %d: %v", life, n, errs[n])
			}
			img := b.current.Load().node.Image()
			if clusterID == "" {
				clusterID = img.ClusterID
			}
			if img.ClusterID != clusterID || len(img.Brokers()) != 3 || b.current.Load().node.NodeID() != int32(n) ||
				!strings.HasPrefix(img.Broker(int32(n)).Internal, fmt.Sprintf("127.77.%d.", life+1)) {
				t.Errorf("life %d, pod %d: node %d of %s, %+v", life, n, b.current.Load().node.NodeID(), img.ClusterID,
					img.Broker(int32(n)))
			}
		}
		for _, b := range brokers {
			pods.Go(func() {
				if err := b.Stop(); err != nil {
					t.Error(err)
				}
			})
		}
		pods.Wait()
	}
}

// A pod waits until its own name has an address.
func TestMembership_its_own_name_comes_late(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := &serviceNames{pods: map[string]string{}}
		hostIP := func(host string) (netip.Addr, error) { return listen.HostIP(t.Context(), names, host, nopLog()) }
		time.AfterFunc(30*time.Second, func() { names.set("kbroker-0", "10.1.2.3") })
		if ip, err := hostIP("kbroker-0.kbroker.test"); err != nil || ip.String() != "10.1.2.3" {
			t.Errorf("the address of a name that resolves late: got %v, %v, want 10.1.2.3", ip, err)
		}
		if _, err := hostIP("nobody.test"); err == nil || !strings.Contains(err.Error(), "no such host") {
			t.Errorf("a name that never has an address: %v", err)
		}
	})
}
