package kafka

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// readyPollInterval is the interval between two checks of the broker count.
const readyPollInterval = 100 * time.Millisecond

// ready implements Confluent's cub kafka-ready (ub kafka-ready in newer Confluent images). It waits until the given
// number of brokers is live, and returns the exit code.
//
//	cub kafka-ready -b HOST:PORT BROKERS SECONDS
//	cub kafka-ready -z ZOOKEEPER BROKERS SECONDS
func ready(ctx context.Context, m machine.Machine, args []string, io IO) int {
	fail := func(err error) int {
		fmt.Fprintln(io.Err, text.Printable(formatException(err)))
		if u, _ := errors.AsType[usage](err); u.unsupported {
			return machine.UnsupportedCode(m)
		}
		return 1
	}
	if len(args) > 0 && args[0] == "zk-ready" {
		return 0 // there is no ZooKeeper to wait for
	}
	if len(args) > 0 && services[args[0]] != "" {
		if err := serviceReady(ctx, m, args[0], args[1:]); err != nil {
			return fail(err)
		}
		return 0
	}
	if len(args) == 0 || args[0] != "kafka-ready" {
		return fail(unsupportedf("usage: cub kafka-ready -b HOST:PORT BROKERS SECONDS, cub %s HOST PORT SECONDS",
			strings.Join(mapkeys.Sorted(services), "|")))
	}
	var s kafkaclient.Settings
	var numbers []int
	var zooKeeper string
	for rest := args[1:]; len(rest) > 0; rest = rest[1:] {
		name, value, assigned := strings.Cut(rest[0], "=")
		if n, err := strconv.Atoi(rest[0]); err == nil {
			numbers = append(numbers, n)
			continue
		}
		if !assigned && len(rest) > 1 {
			value, rest = rest[1], rest[1:]
		}
		var err error
		switch name {
		case "-b", "--bootstrap_broker_list", "--bootstrap-servers":
			s.Brokers, err = kafkaclient.Addresses(value)
		case "-c", "--config":
			s.Properties, err = m.ReadProperties(value)
		case "-s", "--security-protocol":
			s.Properties = kafkaclient.Merge(s.Properties, map[string]string{"security.protocol": value})
		case "-z", "--zookeeper_connect":
			zooKeeper = value
		default:
			err = unsupportedf("unknown option %s", rest[0])
		}
		if err != nil {
			return fail(err)
		}
	}
	canFind := zooKeeper != "" && io.ZooKeeper != nil
	if len(numbers) != 2 || (len(s.Brokers) == 0 && !canFind) {
		return fail(usageErrorf("usage: cub kafka-ready -b HOST:PORT BROKERS SECONDS"))
	}
	s.ConnectTimeout = time.Duration(numbers[1]) * time.Second
	ctx, cancel := context.WithTimeout(ctx, s.ConnectTimeout)
	defer cancel()
	if len(s.Brokers) == 0 {
		found, err := awaitBrokers(ctx, io.ZooKeeper, zooKeeper, io.Err,
			func(f FoundBrokers) bool { return f.Address != "" || f.Ready >= numbers[0] })
		if err != nil {
			return fail(err)
		}
		if found.Address == "" {
			return 0 // the brokers can't be asked without credentials, so their registrations count
		}
		s.Brokers, s.Properties = []string{found.Address}, nil
	}
	client, err := connectLikeJava(ctx, m, s)
	if err != nil {
		return fail(err)
	}
	defer client.Close()
	for {
		found, err := kadm.NewClient(client).ListBrokers(ctx)
		if err == nil && len(found) >= numbers[0] {
			return 0
		}
		if !wake.Sleep(ctx, readyPollInterval) {
			return fail(fmt.Errorf("Expected %d brokers but found only %d. Timed out after %d seconds.", numbers[0], len(found),
				numbers[1]))
		}
	}
}
