package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/reassign"
)

const (
	// reassignClientID is the client ID of the commands that reassign partitions.
	reassignClientID = "kbroker cluster"
	// clusterStatusTimeout is the timeout of the request that discovers the brokers.
	clusterStatusTimeout = 5 * time.Second
)

// reassignHelp is appended to the help of all commands that reassign partitions.
const reassignHelp = "\n\nThe command prints its plan first. It can be interrupted at any time; run it again to " +
	"continue. The command connects to a broker's HTTP listener (the HOST:PORT argument or --http) and to the brokers' " +
	"Kafka listeners. If the Kafka listeners require authentication, pass SCRAM credentials with --user or --user-file, " +
	"or pass a client properties file with --client-config.\n\nThe exit code is 0 if the cluster has reached the " +
	"requested state, and 1 otherwise."

func (p program) clusterSpreadCommand() *cobra.Command {
	var topics string
	cmd := &cobra.Command{
		Use: "spread [HOST:PORT]", Short: "Raise the replication factor of existing topics to the default", Args: oneAddress,
		Long: "Raise the replication factor of topics that are below the cluster's default, and wait until the new " +
			"replicas are in sync. Existing replicas are not moved or removed.\n\nThe command also raises " +
			"min.insync.replicas. New topics get min.insync.replicas=2 by default once a cluster has three brokers, but " +
			"topics that were created earlier may still use 1. When the new replicas are in sync, the command sets the higher " +
			"value on those topics, except on topics that have their own min.insync.replicas config." + reassignHelp,
		Example: "  kbroker cluster spread --dry-run\n  kbroker cluster spread --topic 'orders.*' --throttle 50MiB",
	}
	flags := addReassignFlags(cmd, "0")
	cmd.Flags().StringVar(&topics, "topic", "", "Change only topics whose whole name matches `REGEXP`.")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var selected func(string) bool
		if topics != "" {
			expression, err := regexp.Compile("^(?:" + topics + ")$")
			if err != nil {
				return usageError{fmt.Errorf("--topic must be a regular expression: %w", err)}
			}
			selected = expression.MatchString
		}
		return p.reassign(cmd, args, flags, nil, func(ctx context.Context, o reassign.Options) error {
			o.Topics = selected
			return reassign.Spread(ctx, o)
		})
	}
	return cmd
}

func (p program) clusterRebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance [HOST:PORT]", Short: "Balance replicas, disk usage and leaders across brokers and racks",
		Args: oneAddress,
		Long: "Reassign partitions so that the load is balanced across brokers and each partition's replicas are in " +
			"different racks where possible. The command moves as few replicas as it can. It then elects the preferred " +
			"leaders. No partition ends up with fewer replicas or spans fewer racks. All brokers must be running; cordoned " +
			"brokers are skipped." + reassignHelp,
		Example: "  kbroker cluster rebalance --dry-run\n  kbroker cluster rebalance broker-1:9644 --throttle 200MiB",
	}
	flags := addReassignFlags(cmd, defaultThrottle())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return p.reassign(cmd, args, flags, nil, reassign.Rebalance)
	}
	return cmd
}

func (p program) clusterDecommissionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "decommission ID[,ID]... [HOST:PORT]", Short: "Move all replicas off a broker and unregister it",
		Long: "Cordon the broker so that it gets no new replicas, move its replicas to other brokers, unregister it, and " +
			"wait until it has left the metadata quorum. The broker's process then exits with an error, because it can't " +
			"register again; stop its service so that it isn't restarted. The command also works for a broker that is already " +
			"down. If a partition would end up with fewer replicas or span fewer racks, or if the other brokers have too " +
			"little capacity, the command changes nothing." + reassignHelp,
		Example: "  kbroker cluster decommission 4 --dry-run\n  kbroker cluster decommission 4,5 broker-1:9644",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usageError{errors.New("the broker ID is missing. Pass it as in 'kbroker cluster decommission 4'")}
			}
			return oneAddress(cmd, args[1:])
		},
	}
	flags := addReassignFlags(cmd, defaultThrottle())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		leaving, err := parseBrokerIDs(args[0])
		if err != nil {
			return usageError{err}
		}
		return p.reassign(cmd, args[1:], flags, leaving, func(ctx context.Context, o reassign.Options) error {
			return reassign.Decommission(ctx, o, leaving)
		})
	}
	return cmd
}

func parseBrokerIDs(list string) (ids []int32, err error) {
	for _, text := range config.SplitList(list) {
		id, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("%q is not a broker ID", text)
		}
		ids = append(ids, int32(id))
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("%q is not a broker ID", list)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func defaultThrottle() string { return fmt.Sprintf("%dMiB", config.DefaultRebalanceThrottle>>20) }

// reassignFlags are the flags of all commands that reassign partitions.
type reassignFlags struct {
	throttle, commandConfig string
	dryRun                  bool
}

func addReassignFlags(cmd *cobra.Command, throttle string) *reassignFlags {
	f := &reassignFlags{}
	cmd.Flags().StringVar(&f.throttle, "throttle", throttle,
		"Replication throttle per broker, as a `SIZE` per second, such as 50MiB. 0 means no limit.")
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "",
		"Kafka client properties `FILE`. Unlike --client-config, it applies only to the Kafka listeners.")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "Print the plan and change nothing.")
	return f
}

// reassign connects to the cluster and calls run. leaving lists the brokers that are being decommissioned; a request is
// sent to one of them only if no other broker can serve it.
func (p program) reassign(cmd *cobra.Command, args []string, f *reassignFlags, leaving []int32,
	run func(context.Context, reassign.Options) error) error {
	t, err := newTarget(cmd, args)
	if err != nil {
		return err
	}
	o := reassign.Options{DryRun: f.dryRun}
	if o.Throttle, err = config.ParseSize(f.throttle); err != nil {
		return usageError{fmt.Errorf("--throttle: %w", err)}
	}
	port, err := t.clusterPort(cmd.Context())
	if err != nil {
		return err
	}
	in, err := newAccess(t, port, f.commandConfig)
	if err != nil {
		return err
	}
	readStatus := func(ctx context.Context) (httpapi.ClusterStatus, error) {
		ctx, cancel := context.WithTimeout(ctx, clusterStatusTimeout)
		defer cancel()
		status, _, err := fetchClusterStatus(ctx, port)
		return status, err
	}
	status, err := readStatus(cmd.Context())
	if err != nil {
		return err
	}
	for _, n := range status.Nodes {
		if n.ControllerOnly && slices.Contains(leaving, n.ID) {
			return fmt.Errorf("node %d is a dedicated controller. Remove it with kafka-metadata-quorum remove-controller", n.ID)
		}
	}
	if _, err := in.endpoints(status); err != nil {
		return err
	}
	dial := func(ctx context.Context, broker int32) (net.Conn, error) {
		// Read the status again, because brokers may have joined, or restarted at another address.
		current, err := readStatus(ctx)
		if err != nil {
			current = status
		}
		endpoints, err := in.endpoints(withBrokers(current, broker, leaving))
		if err != nil {
			return nil, err
		}
		return in.dial(ctx, endpoints)
	}
	client := interbroker.New(interbroker.Config{Dial: dial, ClientID: reassignClientID, Timeout: reassign.RequestTimeout})
	defer client.Close()
	o.Send = reassign.Retrying(client, func(err error) bool {
		_, rejected := errors.AsType[permanentError](err)
		return rejected
	})
	o.CountPartitions = func(ctx context.Context) (int, error) {
		current, err := readStatus(ctx)
		return current.Partitions.Total, err
	}
	o.Meter = progress.Start(p.errOut, "copied", progress.Bytes)
	defer o.Meter.Close()
	o.Out = o.Meter.LineWriter(p.out)
	return run(cmd.Context(), o)
}

// withBrokers returns a copy of status that lists only the given broker. For reassign.AnyBroker, it lists the brokers
// that are neither fenced nor leaving, or all nodes if there are no such brokers.
func withBrokers(status httpapi.ClusterStatus, broker int32, leaving []int32) httpapi.ClusterStatus {
	nodes := slices.DeleteFunc(slices.Clone(status.Nodes), func(n httpapi.NodeStatus) bool {
		if broker != reassign.AnyBroker {
			return n.ID != broker
		}
		return n.ControllerOnly || n.State == httpapi.NodeFenced || slices.Contains(leaving, n.ID)
	})
	if len(nodes) > 0 || broker != reassign.AnyBroker {
		status.Nodes = nodes
	}
	return status
}
