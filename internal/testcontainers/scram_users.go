package testcontainers

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

// maxFirstUsers limits the SCRAM credentials that wait for a container's broker to start.
const maxFirstUsers = 1000

// cutAddScram separates the values of --add-scram from the other arguments of kafka-storage format.
func cutAddScram(args []string) (users, others []string) {
	for i := 0; i < len(args); i++ {
		option, value, hasValue := strings.Cut(args[i], "=")
		switch isUser := option == "--add-scram" || option == "-S"; {
		case isUser && hasValue:
			users = append(users, value)
		case isUser && i+1 < len(args):
			i++
			users = append(users, args[i])
		default:
			others = append(others, args[i])
		}
	}
	return users, others
}

// formatWithUsers takes the users of kafka-storage format. As in Kafka, they apply only to data that is new.
func (r *run) formatWithUsers(texts []string) error {
	users, err := parseUsers(texts)
	if err != nil || r.rehearsing {
		return err
	}
	c := r.container
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.launched {
		return nil
	}
	return c.queueUsers(users)
}

// zooKeeperUsers returns the name and the credentials of a kafka-configs command that writes only SCRAM credentials to
// the container's ZooKeeper. They have the format of --add-scram. For any other command, there are none.
func (r *run) zooKeeperUsers(p *shell.Process) (name string, users []string) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	alter, zooKeeper := flags.Bool("alter", false, ""), flags.String("zookeeper", "", "")
	kind, settings := flags.String("entity-type", "users", ""), flags.String("add-config", "", "")
	flags.StringVar(&name, "entity-name", "", "")
	flags.StringVar(&name, "user", "", "")
	if flags.Parse(p.Args[1:]) != nil || flags.NArg() > 0 || !*alter || *kind != "users" {
		return "", nil
	}
	if host, _, _ := net.SplitHostPort(*zooKeeper); *zooKeeper == "" || !r.container.isOwnHost(host) {
		return "", nil
	}

	credential := regexp.MustCompile(`(SCRAM-SHA-\d+)=\[([^\]]*)\],?`)
	if credential.ReplaceAllString(*settings, "") != "" {
		return "", nil
	}
	for _, match := range credential.FindAllStringSubmatch(*settings, -1) {
		users = append(users, fmt.Sprintf("%s=[name=%s,%s]", match[1], name, match[2]))
	}
	return name, users
}

// alterUsers sets credentials as a write to ZooKeeper does: before or after the broker's start, and without a login.
func (r *run) alterUsers(ctx context.Context, texts []string) error {
	users, err := parseUsers(texts)
	if err != nil || r.rehearsing {
		return err
	}
	c := r.container
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.queueUsers(users); err != nil || c.run != r || r.broker == nil {
		return err
	}
	return r.setQueuedUsers(ctx)
}

func parseUsers(texts []string) (users []firstusers.User, _ error) {
	for _, text := range texts {
		u, err := firstusers.Parse(text, func() []byte { return []byte(rand.Text()) })
		if err != nil {
			return nil, err
		}
		users = append(users, u)
	}
	return users, nil
}

// queueUsers keeps users for the broker. The caller holds the container's mutex.
func (c *container) queueUsers(users []firstusers.User) error {
	if len(c.queuedUsers)+len(users) > maxFirstUsers {
		return shell.Unsupportedf("it adds more than %d SCRAM credentials before its broker starts", maxFirstUsers)
	}
	c.queuedUsers = append(c.queuedUsers, users...)
	return nil
}

// setQueuedUsers gives the queued users to the run's broker. The caller holds the container's mutex.
func (r *run) setQueuedUsers(ctx context.Context) error {
	users := r.container.queuedUsers
	r.container.queuedUsers = nil
	for _, u := range users {
		if err := r.broker.SetScramUser(ctx, u); err != nil {
			return fmt.Errorf("its broker rejected the SCRAM user %s: %w", u.Name, err)
		}
	}
	return nil
}
