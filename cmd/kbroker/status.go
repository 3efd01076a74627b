package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const (
	// statusLines is the maximum number of lines that kbroker status prints.
	statusLines = 10
	// nearlyFull is the usage of a disk or budget, in percent, that counts as a problem.
	nearlyFull = 90
	// expiryWarning is the remaining validity below which a certificate is reported as a problem. The broker logs a
	// warning at the same threshold.
	expiryWarning = 14 * 24 * time.Hour
)

func (p program) statusCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "status [HOST:PORT]", Short: "Check a broker's health and suggest fixes", Args: oneAddress,
		Long: "Print a health summary of up to ten lines for the broker at the given HTTP address (HOST:PORT or " +
			"--http). The summary covers client connections, cluster state, disk usage, tiered storage, last backup and " +
			"certificates. Without flags, the command checks the local kbroker systemd service, if one is " +
			"installed.\n\nThe exit code is 0 if the broker is healthy, and 1 otherwise.",
		Example: "  kbroker status\n  kbroker status broker-2:9644",
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := newTarget(cmd, args)
			if err != nil {
				return err
			}
			r := report{log: "its log"}
			if t.isService {
				r.log = "journalctl -u kbroker"
			}
			if t.serviceErr != nil && !errors.Is(t.serviceErr, fs.ErrPermission) {
				r.problem("the service's configuration is invalid", oneLine(t.serviceErr))
				setServiceError(cmd, nil) // the report has it
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			port, err := t.brokerPort(ctx)
			if err != nil {
				return err
			}
			r.collect(ctx, port)
			return r.print(p.out)
		},
	}
	cmd.Flags().Var(text.NewDurationFlag(&timeout, 5*time.Second), "timeout", "How long to wait for the response.")
	return cmd
}

// report collects the findings of kbroker status.
type report struct {
	// log tells the user where to find the broker's log.
	log string
	// facts and problems hold output lines. The most serious problem comes first.
	facts, problems []string
	// warnings are risks that don't make the broker unhealthy.
	warnings []string
}

func (r *report) fact(name, format string, args ...any) {
	r.facts = append(r.facts, fmt.Sprintf("%-13s", name)+fmt.Sprintf(format, args...))
}

func (r *report) problem(what, advice string) { r.problems = append(r.problems, "! "+what+": "+advice) }

func (r *report) collect(ctx context.Context, port connection.HTTPPort) {
	code, body, err := get(ctx, port, "/status", maxStatusBytes)
	if hinted, ok := errors.AsType[*tlshint.Error](err); ok {
		r.problem("cannot connect to the broker", oneLine(hinted))
		return
	}
	if err != nil {
		r.problem(oneLine(withoutAdvice(err)), "if the broker has exited, see "+r.log+"; otherwise pass its HTTP address")
		return
	}
	var self httpapi.BrokerStatus
	known := code == http.StatusOK && json.Unmarshal(body, &self) == nil && !self.Started.IsZero()
	r.addRejectedCertificates(self.RejectedCertificates)
	r.addUnusableCertificates(self.Certificates)
	if known && !self.Ready {
		r.addBroker(self, "broker")
		if self.Waiting == "" {
			r.problem("the broker is still starting", "after a crash it recovers its logs first; see "+r.log)
		} else {
			advice := "see " + r.log
			if self.WaitingKind == httpapi.ProblemStalledDisk {
				advice = "check the disk; " + advice
			} else if self.WaitingKind != "" {
				advice = httpapi.NoControllerRemedy + "; " + advice
			}
			r.problem("the broker is not ready, "+self.Waiting, advice)
			// A broker that has lost its controller still knows which nodes are missing.
			if cluster, _, err := fetchClusterStatus(ctx, port); err == nil {
				isRepeated := func(p httpapi.Problem) bool { return p.Cause == self.Waiting }
				cluster.ProblemDetails = slices.DeleteFunc(cluster.ProblemDetails, isRepeated)
				r.addCluster(cluster)
			}
		}
		return
	}
	// Request /cluster even if /status failed, because older brokers serve only /cluster.
	cluster, _, err := fetchClusterStatus(ctx, port)
	if known {
		r.addBroker(self, nodeName(cluster, cluster.Node))
	}
	if err != nil {
		r.problem(oneLine(err), "see "+r.log)
		return
	}
	r.addCluster(cluster)
	r.addDisks(self.Capacities)
	r.addScrub(self.Scrub)
	r.addTier(self.Tier)
	if !cluster.LastBackup.IsZero() && known {
		r.fact("backup", "%s ago (%s)", approximateDuration(max(self.Now.Sub(cluster.LastBackup), 0)),
			cluster.LastBackup.Format(time.RFC3339))
	} else if self.Profile == string(config.ProfileProduction) {
		r.fact("backup", "none recorded")
	}
	r.addCertificates(self)
}

func (r *report) addBroker(s httpapi.BrokerStatus, name string) {
	warnings := ""
	if s.Warnings > 0 {
		warnings = fmt.Sprintf("; kbroker config --running shows %s about the configuration",
			text.Counted(s.Warnings, "warning"))
	}
	r.fact("process", "%s, up %s, version %s, profile %s%s", name, approximateDuration(s.Now.Sub(s.Started)), s.Version,
		s.Profile, warnings)
	if len(s.Listeners) > 0 {
		r.fact("clients", "%s at %s", text.Counted(s.Connections, "connection"), strings.Join(s.Listeners, ", "))
	}
}

func (r *report) addCluster(s httpapi.ClusterStatus) {
	brokers, up := 0, 0
	for _, n := range s.Nodes {
		if !n.ControllerOnly {
			brokers++
			if n.State != httpapi.NodeFenced && n.State != httpapi.NodeMissing {
				up++
			}
		}
	}
	switch all := text.Counted(brokers, "broker"); {
	case len(s.Nodes) <= 1:
	case s.Controller < 0: // nobody fences the brokers that have just stopped
		r.fact("cluster", "at most %d of %s up, the controller is none", up, all)
	default:
		r.fact("cluster", "%d of %s up, the controller is %s", up, all, nodeName(s, s.Controller))
	}
	reassigning := ""
	if n := s.Partitions.Reassigning; n > 0 {
		reassigning = fmt.Sprintf(", reassigning %d", n)
	}
	r.fact("partitions", "%d, under-replicated %d, offline %d%s", s.Partitions.Total, s.Partitions.UnderReplicated,
		s.Partitions.Offline, reassigning)
	r.warnings = append(r.warnings, s.Warnings...)
	for _, problem := range httpapi.ExplainProblems(s.ProblemDetails) {
		if problem.Kind == "" {
			r.problems = append(r.problems, "! "+problem.Cause)
			continue
		}
		r.problem(problem.Cause, problem.Remedy)
	}
}

func (r *report) addDisks(capacities []httpapi.Capacity) {
	fact, highest := "", -1
	for _, c := range capacities {
		if c.Failed {
			r.problem("the data directory "+c.Name+" has failed",
				"see "+r.log+"; repair or replace the disk, and restart the broker")
			continue
		}
		if c.TotalBytes <= 0 || c.FreeBytes < 0 {
			continue
		}

		bytesUsed, inodesUsed := percentUsed(c.TotalBytes, c.FreeBytes), 0
		text := fmt.Sprintf("%s: %d%% used, %s free", c.Name, bytesUsed, progress.Bytes(c.FreeBytes))
		if c.TotalInodes > 0 {
			inodesUsed = percentUsed(c.TotalInodes, c.FreeInodes)
			text += fmt.Sprintf(", %d%% of inodes used", inodesUsed)
		}
		if used := max(bytesUsed, inodesUsed); used > highest {
			fact, highest = text, used
		}

		if bytesUsed >= nearlyFull {
			r.problem(fmt.Sprintf("%s is %d%% full", c.Name, bytesUsed),
				"add capacity, delete topics or lower their retention.ms")
		} else if inodesUsed >= nearlyFull { // some file systems derive their free inodes from their free bytes
			r.problem(fmt.Sprintf("%s has %d of %d inodes left", c.Name, c.FreeInodes, c.TotalInodes),
				"delete topics or other files, or enlarge the file system")
		}
	}
	if fact != "" {
		r.fact("disk", "%s", fact)
	}
}

func percentUsed(total, free int64) int { return int(100 - 100*float64(free)/float64(total)) }

func (r *report) addCertificates(s httpapi.BrokerStatus) {
	if len(s.Certificates) == 0 {
		return
	}
	for _, c := range s.Certificates {
		if left := c.Ends.Sub(s.Now); left <= 0 {
			r.problem("the certificate of listener "+c.Listener+" has expired",
				"replace the certificate file; no restart is needed")
		} else if left < expiryWarning {
			r.problem("the certificate of listener "+c.Listener+" expires in "+approximateDuration(left),
				"replace the certificate file; no restart is needed")
		}
	}
	first := slices.MinFunc(s.Certificates, func(a, b httpapi.Certificate) int { return a.Ends.Compare(b.Ends) })
	r.fact("certificates", "valid until %s (%s)", first.Ends.UTC().Format(time.DateOnly), first.Listener)
}

// addRejectedCertificates adds one warning for each reason, because listeners often share their files.
func (r *report) addRejectedCertificates(rejected []httpapi.RejectedCertificate) {
	listeners := map[string][]string{} // by reason
	for _, c := range rejected {
		listeners[c.Reason] = append(listeners[c.Reason], c.Listener)
	}
	for _, reason := range slices.Sorted(maps.Keys(listeners)) {
		r.warnings = append(r.warnings, fmt.Sprintf("the new certificate of listener %s was rejected, and the previous one "+
			"is still in use: %s", strings.Join(listeners[reason], ", "), reason))
	}
}

// addUnusableCertificates adds one warning for each reason, like addRejectedCertificates.
func (r *report) addUnusableCertificates(presented []httpapi.Certificate) {
	listeners := map[string][]string{} // by reason
	for _, c := range presented {
		if c.Unusable != "" {
			listeners[c.Unusable] = append(listeners[c.Unusable], c.Listener)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(listeners)) {
		r.warnings = append(r.warnings, fmt.Sprintf("clients that verify the certificate of listener %s can't connect: %s",
			strings.Join(listeners[reason], ", "), reason))
	}
}

// print prints the report, and returns an error if there are problems. The report and the error's message together take
// at most statusLines lines.
func (r *report) print(out io.Writer) (verdict error) {
	findings := slices.Clone(r.problems)
	for _, warning := range r.warnings {
		findings = append(findings, fmt.Sprintf("%-13s%s", "warning", warning))
	}
	// Facts are dropped to make room for problems and warnings, but the first fact is always kept.
	facts := r.facts[:min(len(r.facts), max(1, statusLines-1-len(findings)))]
	lines := slices.Concat(facts, findings)
	lines = lines[:min(len(lines), statusLines-1)]
	if len(r.problems) == 0 {
		lines = append(lines, "Healthy.")
	} else {
		verdict = errors.New("unhealthy: " + text.Counted(len(r.problems), "problem"))
		if shown := len(lines) - len(facts); shown < len(r.problems) {
			verdict = fmt.Errorf("%w (showing the first %d)", verdict, shown)
		}
	}
	for _, line := range lines {
		// Escape control characters, because the text comes from another machine.
		if _, err := fmt.Fprintln(out, text.Printable(line)); err != nil {
			return err
		}
	}
	return verdict
}

// approximateDuration formats a duration in the largest unit that gives a value of at least 2, such as 90 minutes or 3
// days.
func approximateDuration(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}} {
		if d >= 2*unit.size {
			return text.Counted(int(d/unit.size), unit.name)
		}
	}
	return text.Counted(int(d/time.Second), "second")
}
