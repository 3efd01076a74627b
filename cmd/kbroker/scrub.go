package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// minScrubPoll and maxScrubPoll bound the time between requests for the progress. It doubles each time.
	minScrubPoll = 20 * time.Millisecond
	maxScrubPoll = time.Second
	// scrubRequestTimeout is the timeout of each of those requests.
	scrubRequestTimeout = 20 * time.Second
)

// addScrub adds the coverage of the background verification to kbroker status.
func (r *report) addScrub(c *scrub.Coverage) {
	if c == nil {
		return
	}
	age := approximateDuration(time.Duration(c.OldestUnverifiedMillis) * time.Millisecond)
	if c.NeverVerified > 0 {
		r.fact("scrub", "%s not verified yet; the oldest unverified segment has waited %s",
			text.Counted(c.NeverVerified, "replica"), age)
	} else {
		r.fact("scrub", "every segment was written or verified in the last %s", age)
	}
}

// scrubFlags are the flags of kbroker cluster scrub.
type scrubFlags struct {
	rate, fromBackup string
	acceptLoss       []string
	s3               objectstore.S3Options
	asJSON           bool
}

func (p program) clusterScrubCommand() *cobra.Command {
	var f scrubFlags
	cmd := &cobra.Command{
		Use: "scrub [HOST:PORT]", Short: "Verify every replica, and repair the damaged ones", Args: oneAddress,
		Long: "Make every broker verify its local segments now, compare them with the other replicas, and repair " +
			"missing or corrupt records from those, the object store or --from-backup. " +
			"The command sends its requests to one broker, at the HTTP address HOST:PORT or " +
			"--http. It also works on a standalone broker.\n\nThe exit code is 0 only if every replica is intact or was " +
			"repaired. It is 1 if a replica is still damaged, or couldn't be checked because its broker is down or too old.",
		Example: "  kbroker cluster scrub\n  kbroker cluster scrub --from-backup /var/lib/kbroker-backup\n" +
			"  kbroker cluster scrub --accept-loss orders-0",
		RunE: func(cmd *cobra.Command, args []string) error { return p.clusterScrub(cmd, args, f) },
	}
	cmd.Flags().StringVar(&f.rate, "rate", "", "Read at most `SIZE` per second on each broker. The default is 16MiB.")
	cmd.Flags().StringVar(&f.fromBackup, "from-backup", "", "Repair the records that no broker has from the backups in "+
		"`LOCATION`, a directory or s3://BUCKET/PATH. A backup that doesn't belong to the log is rejected.")
	addS3AddressingFlag(cmd.Flags(), &f.s3)
	cmd.Flags().StringSliceVar(&f.acceptLoss, "accept-loss", nil, "Let consumers skip the records of this "+
		"`TOPIC-PARTITION` that can't be repaired. If every copy confirms that they are lost, acknowledge the loss. "+
		"Repeatable.")
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "Print JSON.")
	return cmd
}

// scrubRun is one run of kbroker cluster scrub.
type scrubRun struct {
	client adminClient
	step   scrub.Step
	// backups is nil without --from-backup.
	backups                 objectstore.Store
	progressOut, repairsOut io.Writer
}

func (p program) clusterScrub(cmd *cobra.Command, args []string, f scrubFlags) error {
	s, err := p.newScrubRun(cmd, args, f)
	if err != nil {
		return err
	}
	response, raw, err := s.run(cmd.Context())
	if err != nil {
		return err
	}
	if f.asJSON {
		_, err = p.out.Write(text.PrintableJSON(raw))
	} else {
		err = printScrub(p.out, response)
	}
	return errors.Join(err, scrubVerdict(response))
}

func (p program) newScrubRun(cmd *cobra.Command, args []string, f scrubFlags) (s scrubRun, err error) {
	s = scrubRun{step: scrub.Step{AcceptLoss: f.acceptLoss}, progressOut: cmd.ErrOrStderr(), repairsOut: p.out}
	if f.asJSON {
		s.repairsOut = p.errOut
	}
	if s.client, err = newAdminClient(cmd, args); err != nil {
		return s, err
	}
	if f.rate != "" {
		if s.step.Rate, err = config.ParseScrubRate(f.rate); err != nil {
			return s, fmt.Errorf("--rate: %w", err)
		}
	}

	switch {
	case !cmd.Flags().Changed("from-backup"):
		if err := rejectS3Flags(f.s3); err != nil {
			return s, usageError{err}
		}
	case len(f.acceptLoss) > 0:
		return s, usageError{errors.New("--from-backup and --accept-loss are mutually exclusive. Repair from the " +
			"backup first, and then accept the loss of what is left")}
	default:
		s.backups, err = openRepairBackups(cmd.Context(), f.fromBackup, f.s3)
	}
	return s, err
}

// run returns the result of the last pass.
func (s scrubRun) run(ctx context.Context) (response httpapi.ScrubResponse, raw []byte, err error) {
	if response, raw, err = s.pass(ctx); err != nil || s.backups == nil {
		return response, raw, err
	}
	changed, err := s.repairFromBackups(ctx, response)
	if err != nil || !changed {
		return response, raw, err
	}
	// Another pass verifies the result, and repairs the replicas that had copied a gap from their leader.
	return s.pass(ctx)
}

func (s scrubRun) pass(ctx context.Context) (httpapi.ScrubResponse, []byte, error) {
	s.step.ID = rand.Text()
	meter := progress.Start(s.progressOut, "verifying", progress.Bytes)
	defer meter.Close()
	return runScrub(ctx, s.client, s.step, meter)
}

// runScrub repeats the step until every broker that responds is done. It allows repairs once they have all verified
// their logs.
func runScrub(
	ctx context.Context, client adminClient, step scrub.Step, meter *progress.Meter,
) (response httpapi.ScrubResponse, raw []byte, err error) {
	for wait := minScrubPoll; ; wait = min(2*wait, maxScrubPoll) {
		if response, raw, err = postScrubStep(ctx, client, step); err != nil {
			return response, nil, err
		}
		verified, done := true, true
		var read, total int64
		for _, b := range response.Brokers {
			verified = verified && (b.Verified || b.Error != "")
			done = done && (b.Done || b.Error != "")
			read += b.Bytes + b.ComparedBytes
			total += max(b.Bytes, b.TotalBytes)
			if len(response.Brokers) > 1 {
				total += max(b.ComparedBytes, b.TotalBytes)
			}
		}
		if done {
			return response, raw, nil
		}
		meter.Set(read, total)
		if verified && !step.Repair {
			step.Repair, wait = true, minScrubPoll
		}
		if !wake.Sleep(ctx, wait) {
			return response, nil, context.Cause(ctx)
		}
	}
}

func postScrubStep(
	ctx context.Context, client adminClient, step scrub.Step,
) (response httpapi.ScrubResponse, raw []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, scrubRequestTimeout)
	defer cancel()
	r, err := client.call(ctx, http.MethodPost, "/scrub", step, maxStatusBytes)
	if r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed {
		return response, nil, fmt.Errorf("the broker at %s runs a version without a scrubber. Upgrade it",
			client.port.URL)
	}
	if err := cmp.Or(err, r.problem()); err != nil {
		return response, nil, err
	}
	if err := json.Unmarshal(r.body, &response); err != nil || len(response.Brokers) == 0 {
		return response, nil, fmt.Errorf("%s did not respond with a list of brokers", r.url)
	}
	return response, r.body, nil
}

func printScrub(out io.Writer, r httpapi.ScrubResponse) error {
	var b strings.Builder
	line := func(state, format string, args ...any) { printScrubLine(&b, state, format, args...) }
	for _, s := range r.Brokers {
		if s.Error != "" {
			line("unknown", "broker %d: %s", s.Broker, s.Error)
			continue
		}
		line("verified", "broker %d: %s, %s", s.Broker, text.Counted(s.Replicas, "replica"), progress.Bytes(s.Bytes))
		for _, d := range s.Repaired {
			line("repaired", "%s on broker %d: %s", d.Partition, s.Broker, httpapi.DescribeOffsets(d))
		}
		for _, d := range s.Lost {
			line("lost", "%s on broker %d: %s", d.Partition, s.Broker, httpapi.DescribeOffsets(d))
		}
		for _, d := range s.Damaged {
			line("damaged", "%s on broker %d: %s: %s", d.Partition, s.Broker, httpapi.DescribeOffsets(d), d.Error)
		}
		for _, d := range s.Unknown {
			line("unknown", "%s on broker %d: %s", d.Partition, s.Broker, d.Error)
		}
	}
	if scrubVerdict(r) == nil {
		b.WriteString("Every local log is intact. For tiered storage, run kbroker tier check.\n")
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// scrubVerdict returns an error unless every replica is known to be intact.
func scrubVerdict(r httpapi.ScrubResponse) error {
	var damaged []scrub.Damage
	unknown := false
	for _, b := range r.Brokers {
		damaged = append(damaged, b.Damaged...)
		unknown = unknown || b.Error != "" || !b.Done || len(b.Unknown) > 0
	}
	switch {
	case len(damaged) > 0 && damaged[0].Remedy != "" && !damaged[0].Disputed:
		problem := text.Counted(len(damaged), "replica") + " could not be repaired"
		return errors.New(httpapi.Problem{Cause: problem, Remedy: text.Printable(firstRemedy(damaged))}.String())
	case len(damaged) > 0 && unknown:
		return fmt.Errorf("%s could not be repaired, and others could not be checked. Run the command again when all "+
			"brokers are running and upgraded", text.Counted(len(damaged), "replica"))
	case len(damaged) > 0 && damaged[0].Disputed:
		return fmt.Errorf("the replicas of %s differ. Compare them with kbroker log dump, then stop the broker with the "+
			"wrong records, move that partition's directory away, and start it", text.Printable(damaged[0].Partition))
	case len(damaged) > 0:
		return fmt.Errorf("%s could not be repaired. If every other copy responds without the records, repair "+
			"them with --from-backup LOCATION, or give them up with kbroker cluster scrub --accept-loss %s",
			text.Counted(len(damaged), "replica"), text.Printable(damaged[0].Partition))
	case unknown:
		return errors.New("not every replica could be checked. Run the command again when all brokers are running, " +
			"upgraded and in sync, and no disk is full")
	}
	return nil
}

// firstRemedy returns the remedy for the first damaged replica. If that is a loss, it covers all lost partitions.
func firstRemedy(damaged []scrub.Damage) string {
	isLoss := func(d scrub.Damage) bool { return d.Remedy == scrub.LossRemedy(d.Partition) }
	if !isLoss(damaged[0]) {
		return damaged[0].Remedy
	}
	var lost []string
	for _, d := range damaged {
		if isLoss(d) {
			lost = append(lost, d.Partition)
		}
	}
	slices.Sort(lost)
	return scrub.LossRemedy(slices.Compact(lost)...)
}
