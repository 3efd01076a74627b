package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const (
	// statusLines is the most that kbroker status prints.
	statusLines = 10
	// nearlyFull is the share of a disk or budget, in percent, from which on it is a problem.
	nearlyFull = 90
	// endsSoon is how long before its end a certificate is a problem. The broker's log warns from then on, too.
	endsSoon = 14 * 24 * time.Hour
)

func (p program) statusCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "status [HOST:PORT]", Short: "Say whether all is well, and what to do if not; exit with 0 or 1",
		Args: oneAddress,
		Long: "Says in ten lines at most how the broker is that answers at HOST:PORT or --http: its clients, its cluster, " +
			"its room for records and its certificates.\nWithout flags it asks this machine's service, if the package is " +
			"installed.\n\nThe exit code is 0 if all is well, else 1.",
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.Load(cmd.Flags())
			if err != nil {
				return err
			}
			r := report{log: "its log"}
			if len(args) == 0 && meansService(cmd) {
				r.log = "journalctl -u kbroker"
				// Files that this user can't read leave the default address.
				if ofService, err := serviceConfig(); err == nil {
					cfg = ofService
				} else if !errors.Is(err, fs.ErrPermission) {
					r.problem("the service wouldn't start with its files", oneLine(err))
				}
			}
			address, err := addressToAsk(cfg, args)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			r.ask(ctx, cfg, address)
			return r.print(p.out)
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "how long to wait for the answer")
	return cmd
}

// report is what kbroker status has found.
type report struct {
	// log says where the broker's log is.
	log string
	// facts and problems are lines. The most serious problem comes first.
	facts, problems []string
}

func (r *report) fact(name, format string, args ...any) {
	r.facts = append(r.facts, fmt.Sprintf("%-13s", name)+fmt.Sprintf(format, args...))
}

func (r *report) problem(what, advice string) { r.problems = append(r.problems, "! "+what+": "+advice) }

func (r *report) ask(ctx context.Context, cfg *config.Config, address string) {
	code, body, err := get(ctx, cfg, address+"/status", maxStatusBytes)
	if err != nil {
		r.problem(oneLine(err), "if it should run, "+r.log+" says why it ended; else give its HTTP address")
		return
	}
	var self httpapi.BrokerStatus
	known := code == http.StatusOK && json.Unmarshal(body, &self) == nil && !self.Started.IsZero()
	if known && !self.Ready {
		r.ofBroker(self, "it")
		if self.Waiting == "" {
			r.problem("it is still starting", "after a crash it reads its logs first; see "+r.log)
		} else {
			r.problem("it isn't ready, "+self.Waiting, "start the other nodes, and check --join and the key; see "+r.log)
		}
		return
	}
	cluster, _, err := askCluster(ctx, cfg, address) // older versions have only this
	if known {
		r.ofBroker(self, nodeName(cluster, cluster.Node))
	}
	if err != nil {
		r.problem(oneLine(err), "see "+r.log)
		return
	}
	r.ofCluster(cluster)
	r.ofRooms(self.Rooms)
	r.ofCertificates(self)
}

func (r *report) ofBroker(s httpapi.BrokerStatus, name string) {
	warnings := ""
	if s.Warnings > 0 {
		warnings = fmt.Sprintf("; kbroker config --running shows %s about settings", text.Counted(s.Warnings, "warning"))
	}
	r.fact("process", "%s runs for %s, version %s, profile %s%s", name, roughly(s.Now.Sub(s.Started)), s.Version,
		s.Profile, warnings)
	if len(s.Listeners) > 0 {
		r.fact("clients", "%s at %s", text.Counted(s.Connections, "connection"), strings.Join(s.Listeners, ", "))
	}
}

// clusterAdvice says what to do about a cluster's problem that has these words.
var clusterAdvice = []struct{ words, advice string }{
	{"no controller", "start more than half of the voters; kbroker cluster status names them"},
	{"is fenced", "start it, or read its log if it runs"},
	{"is missing", "start it, or read its log if it runs"},
	{"silent", "start it, or check the network to it"},
	{"disk of", "producers are refused; make room, or delete topics or shorten their retention.ms"},
	{"memory budget", "producers are refused; delete topics, or start it with a larger --memory-budget"},
	{"offline", "nobody can read or write there; bring back a broker or disk that kbroker cluster status lists for them"},
	{"min.insync", "producers with acks=all are refused there until a missing broker is back"},
	{"under-replicated", "that passes when all brokers run and have caught up"},
}

func (r *report) ofCluster(s httpapi.ClusterStatus) {
	brokers, up := 0, 0
	for _, n := range s.Nodes {
		if !n.ControllerOnly {
			if brokers++; n.State != httpapi.NodeFenced && n.State != httpapi.NodeMissing {
				up++
			}
		}
	}
	if len(s.Nodes) > 1 {
		controller := "none"
		if s.Controller >= 0 {
			controller = nodeName(s, s.Controller)
		}
		r.fact("cluster", "%d of %s up, the controller is %s", up, text.Counted(brokers, "broker"), controller)
	}
	r.fact("partitions", "%d, under-replicated %d, offline %d", s.Partitions.Total, s.Partitions.UnderReplicated,
		s.Partitions.Offline)
	// What has to be done about a node comes before what follows from it.
	problems := slices.Clone(s.Problems)
	rank := func(problem string) int {
		for i, a := range clusterAdvice {
			if strings.Contains(problem, a.words) {
				return i
			}
		}
		return len(clusterAdvice)
	}
	slices.SortStableFunc(problems, func(a, b string) int { return rank(a) - rank(b) })
	for _, problem := range problems {
		if i := rank(problem); i < len(clusterAdvice) {
			r.problem(problem, clusterAdvice[i].advice)
		} else {
			r.problem(problem, "kbroker cluster status shows more")
		}
	}
}

func (r *report) ofRooms(rooms []httpapi.Room) {
	var fullest *httpapi.Room
	used := func(room *httpapi.Room) int { return int(100 - 100*float64(room.FreeBytes)/float64(room.TotalBytes)) }
	for i := range rooms {
		switch room := &rooms[i]; {
		case room.Failed:
			r.problem("the data directory "+room.Name+" has failed", r.log+" says why; mend or replace its disk, and restart")
		case room.TotalBytes > 0 && room.FreeBytes >= 0:
			if fullest == nil || used(room) > used(fullest) {
				fullest = room
			}
			if used(room) >= nearlyFull {
				r.problem(fmt.Sprintf("%s is %d%% full", room.Name, used(room)),
					"give it more room, or delete topics or shorten their retention.ms")
			}
		}
	}
	if fullest != nil {
		r.fact("room", "%s is %d%% full, %s are free", fullest.Name, used(fullest), inUnits(fullest.FreeBytes))
	}
}

func (r *report) ofCertificates(s httpapi.BrokerStatus) {
	if len(s.Certificates) == 0 {
		return
	}
	for _, c := range s.Certificates {
		if left := c.Ends.Sub(s.Now); left <= 0 {
			r.problem("the certificate of "+c.Listener+" has ended", "replace its file, which is read without a restart")
		} else if left < endsSoon {
			r.problem("the certificate of "+c.Listener+" ends in "+roughly(left),
				"replace its file, which is read without a restart")
		}
	}
	first := slices.MinFunc(s.Certificates, func(a, b httpapi.Certificate) int { return a.Ends.Compare(b.Ends) })
	r.fact("certificates", "good until %s (%s)", first.Ends.UTC().Format(time.DateOnly), first.Listener)
}

// print prints the report, and returns an error if there are problems. With it, there are statusLines at most.
func (r *report) print(out io.Writer) (verdict error) {
	lines := slices.Concat(r.facts, r.problems)
	if len(r.problems) == 0 {
		lines = append(lines, "All is well.")
	} else {
		verdict = errors.New("not well: " + text.Counted(len(r.problems), "problem"))
		// Facts make room for problems, all but the first.
		facts := r.facts[:min(len(r.facts), max(1, statusLines-1-len(r.problems)))]
		if lines = slices.Concat(facts, r.problems); len(lines) >= statusLines {
			lines = lines[:statusLines-1]
			verdict = fmt.Errorf("%w, %d are shown", verdict, len(lines)-len(facts))
		}
	}
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, text.Printable(line)); err != nil { // the text comes from another machine
			return err
		}
	}
	return verdict
}

// roughly writes a duration in its largest unit of which it has two.
func roughly(d time.Duration) string {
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

func inUnits(bytes int64) string {
	if bytes >= 1<<30 {
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
