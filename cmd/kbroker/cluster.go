package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxStatusBytes is the maximum size of a cluster status response.
const maxStatusBytes = 16 << 20

// Limits for the unhealthy partitions in the text output. The JSON output includes all that the broker returns.
const (
	partitionsShown = 20
	// internalPartitionsShown applies to each internal topic, whose 50 partitions would otherwise fill the list.
	internalPartitionsShown = 3
	// omittedTopicsNamed is how many topics the last line names for the partitions that aren't shown.
	omittedTopicsNamed = 5
)

func (p program) clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "cluster", Short: "Show cluster status, rebalance partitions and decommission brokers",
		Args: noArguments, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.clusterStatusCommand(), p.clusterRebalanceCommand(), p.clusterDecommissionCommand(),
		p.clusterSpreadCommand(), p.clusterScrubCommand())
	return cmd
}

func (p program) clusterStatusCommand() *cobra.Command {
	var timeout time.Duration
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "status [HOST:PORT]",
		Short: "Show the brokers, the controller and unhealthy partitions",
		Args:  oneAddress,
		Long: "Show the brokers, the controller, the metadata quorum, cordons, reassignments, throttles, and the " +
			"partitions that are under-replicated, under min.insync.replicas or offline. The command " +
			"queries one broker, at the HTTP address HOST:PORT or --http, and " +
			"shows that broker's view of the cluster.\n\nThe exit code is 0 if the cluster is healthy. Otherwise it is 1, and " +
			"the problems are printed to standard error.",
		Example: "  kbroker cluster status\n  kbroker cluster status broker-2:9644 --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := newTarget(cmd, args)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			port, err := t.clusterPort(ctx)
			if err != nil {
				return err
			}
			status, raw, err := fetchClusterStatus(ctx, port)
			if err != nil {
				return err
			}
			if asJSON {
				_, err = p.out.Write(text.PrintableJSON(raw))
			} else {
				err = errors.Join(printCluster(p.out, status), printRemedies(p.out, status.ProblemDetails))
			}
			if err == nil && !status.Healthy {
				err = unhealthyError(status.ProblemDetails)
			}
			return err
		},
	}
	cmd.Flags().Var(text.NewDurationFlag(&timeout, 2*time.Second), "timeout", "How long to wait for the response.")
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print JSON.")
	return cmd
}

// printRemedies prints the problems that have a remedy, so that each command ends a line and can be copied.
func printRemedies(out io.Writer, problems []httpapi.Problem) error {
	var b strings.Builder
	for _, problem := range problems {
		if problem.Remedy != "" {
			fmt.Fprintf(&b, "\n%s\n  To resolve this: %s\n", text.Printable(problem.Cause), text.Printable(problem.Remedy))
		}
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// unhealthyError lists the problems without their remedies.
func unhealthyError(problems []httpapi.Problem) error {
	causes := make([]string, len(problems))
	for i, problem := range problems {
		causes[i] = problem.Cause
	}
	return errors.New("the cluster is unhealthy: " + strings.Join(causes, ", "))
}

// fetchClusterStatus requests the cluster status from a broker. It also returns the raw JSON response.
func fetchClusterStatus(ctx context.Context, port connection.HTTPPort) (
	status httpapi.ClusterStatus, raw []byte, err error) {
	url := port.URL + "/cluster"
	code, raw, err := get(ctx, port, "/cluster", maxStatusBytes)
	if err != nil {
		return status, nil, err
	}
	if code != http.StatusOK {
		return status, nil, fmt.Errorf("%s responded with HTTP %d: %.200s", url, code, strings.TrimSpace(string(raw)))
	}
	if err := json.Unmarshal(raw, &status); err != nil {
		return status, nil, fmt.Errorf("%s is not a kbroker HTTP listener: %w", url, err)
	}
	if len(status.ProblemDetails) == 0 { // a broker that reports no kinds
		for _, problem := range status.Problems {
			status.ProblemDetails = append(status.ProblemDetails, httpapi.Problem{Cause: problem})
		}
	}
	return status, raw, nil
}

// printCluster prints a cluster's status as text.
func printCluster(out io.Writer, s httpapi.ClusterStatus) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "cluster\t%s\n", text.Printable(s.ClusterID))
	controller, asOf := "none", " (as seen by "+nodeName(s, s.Node)+")"
	if s.Controller >= 0 {
		controller, asOf = nodeName(s, s.Controller), ""
	}
	fmt.Fprintf(w, "controller\t%s, epoch %d, metadata committed up to offset %d (as seen by %s, at offset %d)\n",
		controller, s.Quorum.LeaderEpoch, s.Quorum.HighWatermark, nodeName(s, s.Node), s.Quorum.AppliedOffset)
	fmt.Fprintf(w, "partitions\t%d, under-replicated %d, under min.insync.replicas %d, offline %d%s\n",
		s.Partitions.Total, s.Partitions.UnderReplicated, s.Partitions.UnderMinISR, s.Partitions.Offline, asOf)
	if !s.LastBackup.IsZero() {
		fmt.Fprintf(w, "backup\t%s\n", s.LastBackup.Format(time.RFC3339))
	}
	if n := s.Partitions.Reassigning; n > 0 {
		fmt.Fprintf(w, "reassigning\t%s\n", text.Counted(n, "partition"))
	}
	if s.Throttle != nil {
		fmt.Fprintf(w, "throttle\t%s\n", describeThrottle(s.Throttle))
	}
	for _, warning := range s.Warnings {
		fmt.Fprintf(w, "warning\t%s\n", text.Printable(warning))
	}
	if err := w.Flush(); err != nil {
		return err
	}

	lag := map[int32]string{}
	for _, r := range append(s.Quorum.Voters, s.Quorum.Observers...) {
		if r.Lag != nil {
			lag[r.ID] = strconv.FormatInt(*r.Lag, 10)
		}
	}
	fmt.Fprintln(w)
	fmt.Fprintln(w, "BROKER\tSTATE\tQUORUM\tLAG\tLEADS\tREPLICAS\tRACK\tVERSION\tCLIENTS\tINTERNAL")
	known := map[int32]bool{}
	for _, n := range s.Nodes {
		known[n.ID] = true
		leads, replicas := strconv.Itoa(n.Leaders), strconv.Itoa(n.Replicas)
		if n.ControllerOnly {
			leads, replicas = "-", "-"
		}
		state := n.State
		if n.Cordoned {
			state += ",cordoned"
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", n.ID, text.Printable(state), text.Printable(n.Role),
			orDash(lag[n.ID]), leads, replicas,
			orDash(n.Rack), orDash(n.Version), orDash(strings.Join(n.Endpoints, ",")), orDash(n.Internal))
	}
	unregistered := func(members []httpapi.QuorumReplica, role string) {
		for _, r := range members {
			if !known[r.ID] {
				fmt.Fprintf(w, "%d\tnot registered\t%s\t%s\t0\t0\t-\t-\t-\t-\n", r.ID, role, orDash(lag[r.ID]))
			}
		}
	}
	unregistered(s.Quorum.Voters, httpapi.RoleVoter)
	unregistered(s.Quorum.Observers, httpapi.RoleObserver)
	if err := printReassignments(w, s); err != nil || len(s.Unhealthy) == 0 {
		return err
	}

	fmt.Fprintln(w)
	printUnhealthy(w, s)
	return w.Flush()
}

// printUnhealthy prints the first unhealthy partitions, and the topics of the others.
func printUnhealthy(w io.Writer, s httpapi.ClusterStatus) {
	fmt.Fprintln(w, "TOPIC\tPARTITION\tLEADER\tREPLICAS\tIN SYNC\tPROBLEM")
	shown, shownOfTopic := 0, map[string]int{}
	var omittedTopics []string
	for _, p := range s.Unhealthy {
		topic := text.Printable(p.Topic)
		enoughOfTopic := metadata.IsInternalTopic(topic) && shownOfTopic[topic] == internalPartitionsShown
		if shown == partitionsShown || enoughOfTopic {
			if !slices.Contains(omittedTopics, topic) {
				omittedTopics = append(omittedTopics, topic)
			}
			continue
		}
		shown++
		shownOfTopic[topic]++

		leader := "none"
		if p.Leader >= 0 {
			leader = strconv.Itoa(int(p.Leader))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", topic, p.Partition, leader, kafkaclient.IDs(p.Replicas),
			orDash(kafkaclient.IDs(p.ISR)), partitionProblems(p))
	}

	switch omitted := len(s.Unhealthy) - shown + s.UnhealthyOmitted; {
	case s.UnhealthyOmitted > 0: // the broker hasn't named all topics
		fmt.Fprintf(w, "and %d more\n", omitted)
	case omitted > 0:
		fmt.Fprintf(w, "and %d more of %s\n", omitted, text.Some(omittedTopics, omittedTopicsNamed))
	}
}

// nodeName returns "broker N", or "node N" for a dedicated controller.
func nodeName(s httpapi.ClusterStatus, id int32) string {
	if slices.ContainsFunc(s.Nodes, func(n httpapi.NodeStatus) bool { return n.ID == id && n.ControllerOnly }) {
		return "node " + strconv.Itoa(int(id))
	}
	return "broker " + strconv.Itoa(int(id))
}

func partitionProblems(p httpapi.PartitionStatus) string {
	var all []string
	if p.Offline {
		all = append(all, "offline")
	}
	if p.UnderMinISR {
		all = append(all, "under min.insync.replicas")
	}
	if p.UnderReplicated {
		all = append(all, "under-replicated")
	}
	return strings.Join(all, ", ")
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	// The text comes from another machine, so it may contain terminal control characters.
	return text.Printable(s)
}
