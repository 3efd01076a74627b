package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const fromTieredFlag = "from-tiered-storage"

// restoreArguments accepts the location of the backups, which is optional with --from-tiered-storage.
func restoreArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && cmd.Flags().Changed(fromTieredFlag) {
		return nil
	}
	return oneLocation(cmd, args)
}

// checkTiered validates the flags of a restore from tiered storage. backups is the location of the backups, or "".
func (f restoreFlags) checkTiered(cmd *cobra.Command, backups string) error {
	changed := cmd.Flags().Changed
	switch {
	case changed("broker-ids") && backups != "":
		return errors.New("--broker-ids can't be combined with a backup, which names its own brokers")
	case changed("broker-ids") && f.options.Alone:
		return errors.New("--broker-ids and --standalone can't be combined")
	case len(f.brokerIDs) > 0 && slices.Min(f.brokerIDs) < 0,
		len(slices.Compact(slices.Sorted(slices.Values(f.brokerIDs)))) < len(f.brokerIDs):
		return fmt.Errorf("--broker-ids must be different node IDs, such as 1,2,3, but is %v", f.brokerIDs)
	case !changed(fromTieredFlag) && changed("tiered-directory"):
		return errors.New("--tiered-directory needs --from-tiered-storage")
	case !changed(fromTieredFlag):
		return nil
	case strings.TrimSpace(f.tiered) == "" || f.tiered == streamLocation || f.tiered == config.MemoryDataDir:
		return errors.New("--from-tiered-storage must be a directory or s3://BUCKET/PATH")
	case changed("tiered-directory") && (f.tieredDirectory == "" || strings.ContainsAny(f.tieredDirectory, `/\.`)):
		return errors.New("--tiered-directory must be the name of a cluster's directory in tiered storage")
	case changed("until") || f.list:
		return errors.New("--from-tiered-storage can't be combined with --until or --list")
	case backups == streamLocation:
		return errors.New("--from-tiered-storage can't be combined with an archive on standard input. Unpack the archive, " +
			"and pass its directory")
	case backups == "" && changed("backup"):
		return errors.New("--backup needs the location of the backups")
	}
	return nil
}

// openTiered opens --from-tiered-storage. If the broker's configuration names the same location, the broker's endpoint
// and credentials apply.
func (f restoreFlags) openTiered(cmd *cobra.Command, cfg *config.Config) (*backup.TieredSource, error) {
	source := &backup.TieredSource{StoreID: f.tieredDirectory, Brokers: slices.Sorted(slices.Values(f.brokerIDs))}
	var err error
	switch {
	case !objectstore.IsS3URL(f.tiered):
		source.Store, err = openStore(cmd.Context(), f.tiered, objectstore.S3Options{})
	case strings.TrimRight(f.tiered, "/") == strings.TrimRight(cfg.TieredStorage.Location, "/"):
		cfg.TieredStorage.Addressing = cmp.Or(f.s3.Addressing, cfg.TieredStorage.Addressing)
		source.Store, err = openTieredBucket(cmd.Context(), cfg)
	default:
		source.Store, err = openStore(cmd.Context(), f.tiered, f.s3)
	}
	return source, err
}

// printTiered prints how far each partition from tiered storage reaches.
func (p program) printTiered(partitions []backup.TieredPartition) {
	if len(partitions) == 0 {
		return
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TOPIC\tPARTITION\tSTART\tEND\tLATEST RECORD\tSOURCE\tRETENTION.MS\tRETENTION.BYTES")
	for _, t := range partitions {
		latest, source := "-", "backup"
		if t.NewestMillis >= 0 {
			latest = time.UnixMilli(t.NewestMillis).UTC().Format(time.RFC3339)
		}
		objects := fmt.Sprintf("%s, %s", text.Counted(t.Objects, "object"), progress.Bytes(t.Bytes))
		if !t.FromBackup {
			source = objects
		} else if t.Objects > 0 {
			source += " and " + objects
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\t%d\t%d\n", t.Topic, t.Partition, t.Start, t.End, latest, source,
			t.RetentionMillis, t.RetentionBytes)
	}
	_ = w.Flush() // the restore has succeeded even if its report can't be written
}
