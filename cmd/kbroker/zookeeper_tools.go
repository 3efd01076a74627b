package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/zookeeper"
)

const (
	// brokerSettingsVariable is set by the image's scripts once the environment describes the container's broker.
	brokerSettingsVariable = "IMAGE_HAS_BROKER_SETTINGS"
	// maxToolAddresses limits the addresses of one registration that a tool tries, and toolDialTimeout each attempt.
	maxToolAddresses = 16
	toolDialTimeout  = 2 * time.Second
)

// registrationForTools adds the addresses for Kafka's tools to a broker's registration.
type registrationForTools struct {
	*zookeeper.Client
	plaintext func() []string
}

// newZooKeeperClient returns the client of a broker with zookeeper.connect.
func newZooKeeperClient(ctx context.Context, cfg *config.Config) registrationForTools {
	z := cfg.ZooKeeper
	return registrationForTools{Client: zookeeper.New(z.Servers, z.Chroot), plaintext: sync.OnceValue(func() []string {
		return cfg.PlaintextAddresses(listen.OwnAddress(ctx, z.Servers).String())
	})}
}

// Publish implements broker.ZooKeeper.
func (z registrationForTools) Publish(r meeting.Registration) {
	if r.Ready {
		r.Plaintext = z.plaintext()
		r.Secured = len(r.Plaintext) == 0
	}
	z.Client.Publish(r)
}

// zooKeeperBrokers implements kafka.ZooKeeper.
type zooKeeperBrokers struct{}

// containerBroker returns the configuration of this container's broker if that uses z, and otherwise nil.
func containerBroker(z config.ZooKeeper) *config.Config {
	if os.Getenv(brokerSettingsVariable) == "" {
		return nil
	}
	// A setup container often has placeholders in a broker's variables, which make the configuration invalid.
	cfg, err := sources.Load(brokerFlags())
	if err != nil || !cfg.UsesZooKeeper(z) {
		return nil
	}
	return cfg
}

// imageBrokerRuns reports whether the broker that has written the container's port file is still running.
func imageBrokerRuns() bool {
	content, _ := readPortFile() // without content, the scan fails
	var port, pid int
	if _, err := fmt.Sscan(string(content), &port, &pid); err != nil || pid == os.Getpid() {
		return false
	}
	program, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	return string(program) == "kbroker\n"
}

// FirstUsersDir implements kafka.ZooKeeper.
func (zooKeeperBrokers) FirstUsersDir(z config.ZooKeeper) string {
	cfg := containerBroker(z)
	if cfg == nil || cfg.InMemory() || imageBrokerRuns() {
		return ""
	}

	// In another container than the broker's, the users would be lost. A setup container may share all of the broker's
	// variables. If they don't give it away, the image's shell fails when that container ends.
	hasSASL := slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Protocol.SASL() })
	endsContainer := os.Getpid() == 1
	if !hasSASL || endsContainer || cfg.AdvertisesOtherContainer() {
		return ""
	}
	return cmp.Or(cfg.MetadataDir, cfg.DataDirs[0])
}

// Find implements kafka.ZooKeeper.
func (zooKeeperBrokers) Find(ctx context.Context, z config.ZooKeeper) (found kafka.FoundBrokers, err error) {
	if containerBroker(z) != nil && imageBrokerRuns() {
		content, _ := readPortFile() // imageBrokerRuns has just read it
		_, listeners, _ := strings.Cut(string(content), "\n")
		addresses := strings.Fields(listeners)
		if found.Address = firstOpen(ctx, addresses); found.Address != "" {
			return found, nil
		}
		found.Secured = len(addresses) == 0
	}

	view := zookeeper.New(z.Servers, z.Chroot).Lookup(ctx)
	for _, r := range view.Others {
		if !r.Ready {
			continue
		}
		found.Ready++
		found.Secured = found.Secured || r.Secured
		if found.Address == "" {
			found.Address = firstOpen(ctx, addressesFor(ctx, z, r))
		}
	}
	return found, view.Err
}

// addressesFor returns the registered addresses that may lead a tool to the broker. A loopback address does so only if
// the tool reaches ZooKeeper at one, too. Otherwise it may belong to an unrelated broker.
func addressesFor(ctx context.Context, z config.ZooKeeper, r meeting.Registration) []string {
	isLoopback := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return config.IsLoopback(host)
	}
	addresses := slices.Clone(r.Plaintext[:min(len(r.Plaintext), maxToolAddresses)])
	for _, server := range z.Servers {
		if isLoopback(server) || resolvesToLoopback(ctx, server) {
			return addresses
		}
	}
	return slices.DeleteFunc(addresses, isLoopback)
}

// resolvesToLoopback reports whether the host of HOST:PORT has a loopback address, as a machine's own name often does.
func resolvesToLoopback(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, toolDialTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(address)
	resolved, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // after an error, the list is empty
	return slices.ContainsFunc(resolved, net.IP.IsLoopback)
}

// firstOpen returns the first address that accepts a connection, or "".
func firstOpen(ctx context.Context, addresses []string) string {
	for _, address := range addresses {
		if conn, err := (&net.Dialer{Timeout: toolDialTimeout}).DialContext(ctx, "tcp", address); err == nil {
			conn.Close()
			return address
		}
	}
	return ""
}
