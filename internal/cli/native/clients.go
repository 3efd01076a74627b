package native

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/clients"
	meter "github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// clientsTimeout is how long the command waits for a broker's clients.
	clientsTimeout = 15 * time.Second
	// shownClientTopics is how many of a client's topics the table names.
	shownClientTopics = 3
)

func (s *Session) clientCommand() *cobra.Command {
	var topic string
	cmd := &cobra.Command{Use: "client", Short: "List who is connected and who writes how much (kbroker only)",
		Long: "List the clients of all brokers, sorted by the bytes that they have produced. A client is a principal, a " +
			"client ID and a host. Bytes and throttling are those of about the last minute. Clients that have recently " +
			"disconnected or failed to log in are listed too. The command needs Describe on the cluster, and hides the " +
			"topics that you may not describe. If a broker that isn't fenced doesn't report its clients, the command " +
			"prints those of the others, and fails.",
		Example: "  kbroker client\n  kbroker client list --topic orders", Args: cobra.NoArgs,
		RunE: s.withClient(func(ctx context.Context, _ []string) error { return s.listClients(ctx, topic) })}
	list := &cobra.Command{Use: "list", Short: "List clients, with their software, traffic and last failure",
		Long: cmd.Long, Example: "  kbroker client list --topic orders --json", Args: cobra.NoArgs, RunE: cmd.RunE}
	for _, c := range []*cobra.Command{cmd, list} {
		c.Flags().StringVar(&topic, "topic", "", "List only the clients of this `TOPIC`, with their bytes in it.")
		_ = c.RegisterFlagCompletionFunc("topic", // it fails only for an unknown flag
			func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
				return s.names(c, "TOPIC"), cobra.ShellCompDirectiveNoFileComp
			})
	}
	cmd.AddCommand(list)
	return cmd
}

func (s *Session) listClients(ctx context.Context, topic string) error {
	if topic != "" {
		listed, err := s.admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		if !listed.Has(topic) {
			return s.unlistedTopic(ctx, topic, listed)
		}
	}
	outcomes, err := s.askForClients(ctx, clients.Query{Topic: topic})
	if err != nil {
		return err
	}

	all, missing := clients.Combine(outcomes)
	var failed []string
	for _, m := range missing {
		if errors.Is(m.Err, kerr.ClusterAuthorizationFailed) {
			return errors.New("you aren't authorized to list clients. An administrator can allow it with " +
				"'kbroker acl allow USER describe cluster'")
		}
		if !errors.Is(m.Err, clients.ErrFenced) {
			failed = append(failed, fmt.Sprint(m.Broker))
		}
	}

	if len(missing) < len(outcomes) {
		if err := s.showClients(all, missing, topic); err != nil {
			return err
		}
	}
	for _, sentence := range all.Omissions() {
		s.notice("%s", sentence)
	}
	for _, m := range missing {
		s.notice("%s", m)
	}
	if len(failed) > 0 {
		return fmt.Errorf("cannot list the clients of %s: %s", text.Counted(len(failed), "broker"),
			strings.Join(failed, ", "))
	}
	return nil
}

// askForClients asks all brokers at the same time.
func (s *Session) askForClients(ctx context.Context, query clients.Query) ([]clients.Outcome, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	cluster, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(cluster.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list the brokers with DescribeCluster, which Kafka has from version 2.8 on: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, clientsTimeout)
	defer cancel()
	outcomes := make([]clients.Outcome, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, b := range cluster.Brokers {
		a := &outcomes[i]
		a.Broker = b.NodeID
		if b.IsFenced {
			a.Err = clients.ErrFenced
			continue
		}
		asking.Go(func() { a.Response, a.Err = query.Request().RequestWith(ctx, s.client.Broker(int(b.NodeID))) })
	}
	asking.Wait()
	return outcomes, nil
}

func (s *Session) showClients(all clients.List, missing []clients.MissingBroker, topic string) error {
	if len(all.Clients) == 0 && !s.asJSON { // without a topic, the command's own connections are listed
		s.printLine("No client has produced to or fetched from topic %s in the last minute.", topic)
		return nil
	}

	now := time.Now()
	rows := [][]string{{"PRINCIPAL", "CLIENT ID", "HOST", "SOFTWARE", "CONNECTIONS", "LAST SEEN", "PRODUCED", "FETCHED",
		"TOPICS", "PROBLEMS"}}
	for _, c := range all.Clients {
		var software, topics, problems []string
		for _, library := range c.Software {
			software = append(software, library.String())
		}
		for _, t := range c.Topics {
			topics = append(topics, t.Name)
		}
		if c.ThrottleMillis > 0 {
			problems = append(problems, fmt.Sprint("throttled for up to ", time.Duration(c.ThrottleMillis)*time.Millisecond))
		}
		if f := c.LastFailure; f != nil {
			problems = append(problems, fmt.Sprintf("%s: %s", timeSince(f.Time, now), f))
		}
		rows = append(rows, []string{c.Principal, dashIfEmpty(c.ClientID), dashIfEmpty(c.Host),
			dashIfEmpty(strings.Join(software, ", ")), strconv.Itoa(c.Connections), timeSince(c.LastSeen, now),
			meter.Bytes(c.Produced), meter.Bytes(c.Fetched), dashIfEmpty(text.Some(topics, shownClientTopics)),
			dashIfEmpty(strings.Join(problems, "; "))})
	}
	return s.show(struct {
		clients.List
		Missing []clients.MissingBroker `json:"missingBrokers,omitempty"`
	}{all, missing}, rows)
}

// timeSince formats a broker's time. Its clock may be ahead.
func timeSince(then, now time.Time) string {
	return max(0, now.Sub(then)).Truncate(time.Second).String() + " ago"
}

func dashIfEmpty(cell string) string {
	if cell == "" {
		return "-"
	}
	return cell
}
