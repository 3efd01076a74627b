package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// openRepairBackups opens the location of --from-backup, and checks that it has a backup.
func openRepairBackups(ctx context.Context, location string, s3 objectstore.S3Options) (objectstore.Store, error) {
	if location == streamLocation || location == "" {
		return nil, usageError{errors.New("--from-backup must be a directory or s3://BUCKET/PATH. Unpack an archive " +
			"into a directory first")}
	}
	store, err := openStore(ctx, location, s3)
	if err != nil {
		return nil, err
	}
	names, err := backup.Names(ctx, store)
	if err == nil && len(names) == 0 {
		err = backup.ErrNoBackups
	}
	if err != nil {
		return nil, fmt.Errorf("--from-backup %s: %w", location, err)
	}
	return store, nil
}

// repairFromBackups offers the backups to the replicas that a scrub has left damaged, and prints what they repair. It
// reports whether any log has changed.
func (s scrubRun) repairFromBackups(ctx context.Context, found httpapi.ScrubResponse) (changed bool, _ error) {
	o := backup.RepairOptions{From: s.backups, Offer: s.postOffer}
	for _, b := range found.Brokers {
		for _, d := range b.Damaged {
			if !d.Disputed {
				o.Damaged = append(o.Damaged, backup.DamagedReplica{Broker: b.Broker, Partition: d.Partition})
			}
		}
	}
	o.Meter = progress.Start(s.progressOut, "repairing", progress.Bytes)
	outcomes, err := backup.Repair(ctx, o)
	o.Meter.Close()
	return printRepairs(s.repairsOut, outcomes), err
}

func (s scrubRun) postOffer(ctx context.Context, offer scrub.Offer) (next scrub.OfferProgress, _ error) {
	ctx, cancel := context.WithTimeout(ctx, scrubRequestTimeout)
	defer cancel()
	r, err := s.client.call(ctx, http.MethodPost, "/scrub/offer", offer, maxStatusBytes)
	if r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed {
		return next, fmt.Errorf("the broker at %s runs a version that can't repair from a backup. Upgrade it",
			s.client.port.URL)
	}
	if err := cmp.Or(err, r.problem()); err != nil {
		return next, err
	}
	if json.Unmarshal(r.body, &next) != nil || next.ID != offer.ID {
		return next, fmt.Errorf("%s did not respond with the progress of the repair", r.url)
	}
	return next, nil
}

// printRepairs prints each repair, and the latest backup that each replica has rejected. It reports whether there was a
// repair.
func printRepairs(out io.Writer, outcomes []backup.RepairOutcome) (repaired bool) {
	rejected := map[backup.DamagedReplica]bool{}
	for _, o := range outcomes {
		replica := fmt.Sprintf("%s on broker %d", o.Partition, o.Broker)
		if len(o.Repaired) > 0 {
			repaired = true
			offsets := httpapi.DescribeOffsets(scrub.Damage{Offsets: o.Repaired})
			printScrubLine(out, "repaired", "%s: %s, from backup %s", replica, offsets, o.Backup)
		}
		if o.Rejection != "" && !rejected[o.DamagedReplica] {
			rejected[o.DamagedReplica] = true
			printScrubLine(out, "rejected", "backup %s for %s: %s", o.Backup, replica, o.Rejection)
		}
	}
	return repaired
}

// printScrubLine prints text that comes from another machine, and so may contain terminal control characters.
func printScrubLine(out io.Writer, state, format string, args ...any) {
	fmt.Fprintf(out, "%-9s %s\n", state, text.Printable(fmt.Sprintf(format, args...)))
}
