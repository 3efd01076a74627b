package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/config"
)

// Before Kafka 3, the tools wrote to ZooKeeper. With their options for that, these tools find a broker and send it the
// usual requests. An address from ZooKeeper may be forged, so it never gets credentials.

// ZooKeeper finds the kbroker brokers that use a ZooKeeper.
type ZooKeeper interface {
	// Find looks once, in this container and in ZooKeeper. The result is valid even with an error.
	Find(ctx context.Context, z config.ZooKeeper) (FoundBrokers, error)
	// FirstUsersDir returns the metadata directory of this container's broker, if that uses z and isn't running.
	// Otherwise it returns "".
	FirstUsersDir(z config.ZooKeeper) string
}

// FoundBrokers is the result of ZooKeeper.Find.
type FoundBrokers struct {
	// Address is a listener without TLS and SASL that accepts connections, or "".
	Address string
	// Secured is set if a broker has no such listener.
	Secured bool
	// Ready is the number of brokers that have registered as ready. It may be 0 if Address is set.
	Ready int
}

const (
	// findInterval is the backoff between two searches for a broker.
	findInterval = 250 * time.Millisecond
	// findNoticeDelay is how long a tool searches before it prints that it is waiting.
	findNoticeDelay = 2 * time.Second
)

var errSecured = errors.New("all of the broker's listeners need TLS or credentials, which aren't used with " +
	"ZooKeeper's options. Pass --bootstrap-server and --command-config instead, or add a PLAINTEXT listener")

// zooKeeperOptions are accepted by every tool that has --bootstrap-server.
var zooKeeperOptions = []option{{"zookeeper", "<HOST:PORT>", ""}, {"authorizer-properties", "<NAME=VALUE>", ""},
	{"authorizer", "<CLASS>", ""}, {"zk-tls-config-file", "<FILE>", ""}, {"disable-rack-aware", "", ""},
	{"force", "", ""}}

// parseWithZooKeeper is like parse, but also accepts ZooKeeper's options where they can work.
func (c *call) parseWithZooKeeper(known []option, args []string) (arguments, error) {
	container, _ := c.machine.(*machine.Container)
	canFind := c.ZooKeeper != nil || (container != nil && container.ZooKeeperBrokerPort != "")
	if !canFind || indexOf(known, "bootstrap-server") < 0 {
		return parse(known, args)
	}
	found, err := parse(slices.Concat(known, zooKeeperOptions), args)
	if err != nil {
		return nil, err
	}
	for _, property := range found["authorizer-properties"] {
		if connect, ok := strings.CutPrefix(property, "zookeeper.connect="); ok {
			found["zookeeper"] = []string{connect}
		}
	}
	if !found.has("zookeeper") {
		return parse(known, args)
	}

	switch {
	case found.has("bootstrap-server"):
		delete(found, "zookeeper")
	case container != nil:
		// The host is kept, so that only this container's ZooKeeper leads to its broker.
		host, _, _ := strings.Cut(found.text("zookeeper"), ":")
		found["bootstrap-server"] = []string{host + ":" + container.ZooKeeperBrokerPort}
	}
	return found, nil
}

// throughZooKeeper reports whether the broker must be found with --zookeeper.
func (c *call) throughZooKeeper() bool { return c.has("zookeeper") && !c.has("bootstrap-server") }

// awaitBrokers searches until enough accepts the result, or until ctx is done. It says on errs why it waits.
func awaitBrokers(ctx context.Context, finder ZooKeeper, connect string, errs io.Writer,
	enough func(FoundBrokers) bool) (FoundBrokers, error) {
	z, err := config.ParseZooKeeper(connect)
	if err != nil {
		return FoundBrokers{}, usageErrorf("ZooKeeper's address %q is invalid: %v", connect, err)
	}
	var problem error
	for start, notified := time.Now(), false; ; {
		found, err := finder.Find(ctx, z)
		if enough(found) {
			return found, nil
		}
		if problem == nil || ctx.Err() == nil {
			problem = cmp.Or(err, fmt.Errorf("%d kbroker brokers are registered as ready", found.Ready))
		}
		if !notified && time.Since(start) >= findNoticeDelay {
			fmt.Fprintln(errs, text.Printable(fmt.Sprintf("waiting for a broker at ZooKeeper %s: %v", connect, problem)))
			notified = true
		}
		if !wake.Sleep(ctx, findInterval) {
			return found, fmt.Errorf("no broker was reached through ZooKeeper %s: %w. Start the broker first, or pass "+
				"its address with --bootstrap-server", connect, problem)
		}
	}
}

// findBroker returns the address of a broker that uses --zookeeper.
func (c *call) findBroker(timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	found, err := awaitBrokers(ctx, c.ZooKeeper, c.text("zookeeper"), c.Err,
		func(f FoundBrokers) bool { return f.Address != "" || f.Secured })
	if err == nil && found.Address == "" {
		err = errSecured
	}
	return found.Address, err
}

// addFirstUser stores a SCRAM user for this container's broker, if that is all that kafka-configs --zookeeper is asked
// to do, and no broker can be reached. It reports whether it has done so.
func (c *call) addFirstUser(entities []entity) (stored bool, err error) {
	isUser := len(entities) == 1 && entities[0].kind == "users" && entities[0].named
	if !c.throughZooKeeper() || !c.has("alter") || !isUser || c.has("delete-config") {
		return false, nil
	}
	z, err := config.ParseZooKeeper(c.text("zookeeper"))
	if err != nil {
		return false, nil // connecting reports it
	}
	dir := c.ZooKeeper.FirstUsersDir(z)
	added, err := c.configsToAdd()
	if dir == "" || err != nil || len(added) == 0 {
		return false, err
	}
	// An error is no obstacle: the user can be stored without ZooKeeper.
	if found, _ := c.ZooKeeper.Find(c.ctx, z); found.Address != "" {
		return false, nil
	}

	var users []firstusers.User
	for _, mechanism := range mapkeys.Sorted(added) {
		if _, isScram := scramMechanisms[mechanism]; !isScram {
			return false, nil
		}
		given, err := parseScramCredential(entities[0].name, scramMechanisms[mechanism], added[mechanism])
		if err != nil {
			return false, err
		}
		salt := sasl.NewSalt([]byte(rand.Text()), "")
		u, err := firstusers.New(given.User, mechanism, given.Password, salt, int(given.Iterations))
		if err != nil {
			return false, err
		}
		users = append(users, u)
	}
	if err := firstusers.Add(dir, users); err != nil {
		return false, err
	}
	if c.ZooKeeper.FirstUsersDir(z) == "" {
		return false, nil // the broker has started meanwhile, and may have missed the file
	}

	fmt.Fprintf(c.Err, "The user is created when the broker with the data directory %s starts, in this container. If "+
		"the user exists by then, it keeps its password.\n", dir)
	c.printf("Completed updating config for entity: user-principal '%s'.\n", entities[0].name)
	return true, nil
}

// alterTopicConfigs implements kafka-topics --alter with --config and --delete-config, which need --zookeeper.
func (c *call) alterTopicConfigs() error {
	added, err := properties(c.arguments["config"])
	if err != nil {
		return err
	}
	found, err := c.matchingTopics()
	if err != nil {
		return err
	}
	for _, t := range found {
		if err := c.alterResource(kmsg.ConfigResourceTypeTopic, t.Topic, added, c.list("delete-config")); err != nil {
			return err
		}
		c.printf("Updated config for topic %s.\n", t.Topic)
	}
	return nil
}
