package main

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// describeThrottle summarizes a cluster's replication throttle on one line.
func describeThrottle(t *httpapi.Throttle) string {
	rate := func(bytes int64) string {
		if bytes == 0 {
			return "not set"
		}
		return progress.Bytes(bytes) + "/s"
	}
	parts := []string{text.Counted(t.Topics, "topic")}
	for _, r := range t.Rates {
		scope := "all brokers"
		if r.Broker != nil {
			scope = fmt.Sprintf("broker %d", *r.Broker)
		}
		parts = append(parts, fmt.Sprintf("%s: leader %s, follower %s", scope, rate(r.LeaderBytesPerSecond),
			rate(r.FollowerBytesPerSecond)))
	}
	if len(t.Rates) == 0 {
		parts = append(parts, "no rate is set")
	}
	return strings.Join(parts, "; ")
}

// printReassignments prints the table of the reassignments in progress, if there are any.
func printReassignments(w *tabwriter.Writer, s httpapi.ClusterStatus) error {
	shown := s.Reassignments[:min(len(s.Reassignments), partitionsShown)]
	if len(shown) > 0 {
		fmt.Fprintln(w, "\nTOPIC\tPARTITION\tREPLICAS\tADDING\tREMOVING")
	}
	for _, r := range shown {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", text.Printable(r.Topic), r.Partition, kafkaclient.IDs(r.Replicas),
			orDash(kafkaclient.IDs(r.Adding)), orDash(kafkaclient.IDs(r.Removing)))
	}
	if left := s.Partitions.Reassigning - len(shown); left > 0 {
		fmt.Fprintf(w, "and %d more\n", left)
	}
	return w.Flush()
}
