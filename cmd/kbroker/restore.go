package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/vfs"
)

// restoreFlags are the flags of kbroker restore, in addition to the broker's.
type restoreFlags struct {
	options                        backup.RestoreOptions
	until, tiered, tieredDirectory string
	brokerIDs                      []int32
	list, keepExpired, dropExpired bool
	s3                             objectstore.S3Options
}

func (p program) restoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore [DIR|-|s3://BUCKET/PATH]", Short: "Create a broker's data directory from a backup or tiered storage",
		Args: restoreArguments,
		Long: "Restore the latest backup from the given directory, S3 path or archive into an empty --data-dir. You can " +
			"then start a broker with that directory. For a cluster, stop all brokers and run this command for each broker, " +
			"with that broker's --node-id. Use the same backup and the same options for all of them.\n\nIf some of the " +
			"requested records are missing from the backups, or if retention.ms would delete restored records when the " +
			"broker starts, the command lists those records, restores nothing and exits with code 1. To restore anyway, " +
			"see --accept-loss, --keep-expired and --drop-expired. If the command is interrupted, run it again.\n\nWith " +
			"--from-tiered-storage, the command rebuilds the tiered topics up to their last uploaded offsets, without " +
			"downloading their records or changing the location. Records that expire but stay in the location are only " +
			"listed. It also restores the schemas. A backup is then optional; without one, a cluster needs " +
			"--broker-ids.\n\n" + s3Help,
		Example: "  kbroker restore /var/backups/kbroker --list\n" +
			"  kbroker restore /var/backups/kbroker --data-dir /var/lib/kbroker --drop-expired\n" +
			"  kbroker restore /var/backups/kbroker --data-dir old --standalone --only-topic orders --keep-expired\n" +
			"  kbroker restore /var/backups/kbroker --data-dir before --until '2026-03-01 14:30'\n" +
			"  kbroker restore --from-tiered-storage s3://my-bucket/kbroker --data-dir /var/lib/kbroker\n" +
			"  kbroker restore --from-tiered-storage s3://my-bucket/kbroker --data-dir data --broker-ids 1,2,3 --node-id 1",
		RunE: func(cmd *cobra.Command, args []string) error { return p.restore(cmd, strings.Join(args, ""), f) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.list, "list", false, "List the backups and change nothing.")
	flags.StringVar(&f.options.Name, "backup", "", "Restore the backup with this `NAME`. The default is the latest "+
		"backup or, with --until, the first backup taken after that time.")
	flags.StringVar(&f.until, "until", "", "Restore the state as of this `TIME`, such as 2026-03-01T14:30:00Z. A time "+
		"without a time zone is interpreted as local time.")
	flags.StringSliceVar(&f.options.Topics, "only-topic", nil, "Restore only the topic with this `NAME`. It keeps the "+
		"former brokers' defaults, as its own configs. Repeatable.")
	flags.BoolVar(&f.options.Alone, "standalone", false, "Restore a backup of a cluster as one standalone broker "+
		"that holds all partitions.")
	flags.BoolVar(&f.keepExpired, "keep-expired", false, "Keep records that are older than retention.ms, by "+
		"setting retention.ms=-1 on the restored topics that have a time limit. Topics from tiered storage always get "+
		"it, and retention.bytes=-1 if they have a size limit.")
	flags.BoolVar(&f.dropExpired, "drop-expired", false, "Restore even if some records are older than "+
		"retention.ms. The broker deletes those records at startup.")
	flags.BoolVar(&f.options.AcceptLoss, "accept-loss", false, "Restore even if some of the requested records are "+
		"missing from the backups, or are dropped because they follow a timestamp after --until.")
	flags.StringVar(&f.tiered, fromTieredFlag, "", "Restore the tiered topics from this `LOCATION`, the former "+
		"brokers' --tiered-storage. With a backup, add what was uploaded after it.")
	flags.StringVar(&f.tieredDirectory, "tiered-directory", "", "If several clusters share that location, restore the "+
		"one whose directory has this `NAME`.")
	flags.Int32SliceVar(&f.brokerIDs, "broker-ids", nil, "Without a backup, restore one broker of a cluster whose "+
		"brokers have these node `IDS`, such as 1,2,3.")
	addS3AddressingFlag(flags, &f.s3)
	return cmd
}

// parse validates the flags and converts them to restore options.
func (f restoreFlags) parse(cmd *cobra.Command) (o backup.RestoreOptions, err error) {
	o = f.options
	if cmd.Flags().Changed("until") {
		if o.Until, err = text.ParseTime(f.until, time.Local); err != nil {
			return o, fmt.Errorf("--until: %w", err)
		}
		if o.Until.UnixMilli() <= 0 {
			return o, fmt.Errorf("--until must be after 1970, but is %q", f.until)
		}
	}
	// An empty flag value usually comes from an unset shell variable, so it must not be treated like an omitted flag,
	// which selects everything.
	switch {
	case cmd.Flags().Changed("only-topic") && (len(o.Topics) == 0 || slices.Contains(o.Topics, "")):
		return o, errors.New("--only-topic must not be empty")
	case f.keepExpired && f.dropExpired:
		return o, errors.New("--keep-expired and --drop-expired can't be combined")
	case f.keepExpired:
		o.Expired = backup.KeepExpired
	case f.dropExpired:
		o.Expired = backup.DropExpired
	}
	return o, nil
}

func (p program) restore(cmd *cobra.Command, location string, f restoreFlags) error {
	cfg, err := sources.Load(cmd.Flags())
	if err != nil {
		return err
	}
	o, err := f.parse(cmd)
	if err = cmp.Or(err, f.checkTiered(cmd, location)); err != nil {
		return usageError{err}
	}
	if f.list && location == streamLocation {
		return usageError{errors.New("--list needs a directory or a bucket. For an archive on standard input, use kbroker " +
			"backup verify -")}
	}
	if f.tiered != "" {
		if o.Tiered, err = f.openTiered(cmd, cfg); err != nil {
			return err
		}
		if objectstore.IsS3URL(f.tiered) && !objectstore.IsS3URL(location) {
			f.s3 = objectstore.S3Options{} // the flags were meant for tiered storage
		}
	}
	if location != "" {
		if o.From, err = openBackups(cmd.Context(), location, f.s3); err != nil {
			return err
		}
	}
	if f.list {
		return p.listBackups(cmd.Context(), o.From)
	}
	if cfg.InMemory() {
		return usageError{errors.New("a backup can't be restored into memory. Pass a directory as --data-dir")}
	}
	o.Stream, o.FS, o.Static, o.Logger = os.Stdin, vfs.OS(), cfg.Static, adoptLogger(cfg, p.errOut)
	o.NodeID, o.SchemasTopic = cfg.NodeID, cfg.Registry.Topic
	if isDefault(cfg, "node-id") {
		o.NodeID = -1
	}
	for _, dir := range append([]string{cmp.Or(cfg.MetadataDir, cfg.DataDirs[0])}, cfg.DataDirs...) {
		if dir, err = filepath.Abs(dir); err != nil {
			return fmt.Errorf("data-dir: %w", err)
		}
		o.DataDirs = append(o.DataDirs, vfs.Path(dir))
	}
	o.MetadataDir, o.DataDirs = o.DataDirs[0], o.DataDirs[1:]
	o.Meter = progress.Start(p.errOut, "restore", progress.Bytes)
	r, err := backup.Restore(cmd.Context(), o)
	o.Meter.Close()
	if err != nil {
		p.printDifferences(err)
		return err
	}
	p.reportRestore(o, r)
	return nil
}

func (p program) reportRestore(o backup.RestoreOptions, r backup.Restored) {
	source := "tiered storage"
	if r.Backup != nil {
		source = "backup " + r.Backup.Name
	}
	fmt.Fprintf(p.out, "Restored %s as broker %d, with %s, in %s.\n", source, r.NodeID,
		text.Counted(r.Partitions, "partition"), text.Printable(strings.Join(o.DataDirs, ", ")))
	p.printTiered(r.Tiered)
	printList(p.out, "Restored although these records are missing or will expire:", r.Accepted)
	for _, note := range r.Notes {
		fmt.Fprintln(p.out, text.Printable(note))
	}
	if len(r.Brokers) == 1 {
		return
	}
	same := "the same --broker-ids"
	if r.Backup != nil {
		same = "--backup " + r.Backup.Name
	}
	if !o.Until.IsZero() {
		same += " --until " + o.Until.UTC().Format(time.RFC3339Nano)
	}
	if len(o.Topics) > 0 {
		same += " --only-topic " + strings.Join(o.Topics, ",")
	}
	if o.Expired == backup.KeepExpired {
		same += " --keep-expired"
	}
	if o.Tiered != nil {
		same += " and the same --from-tiered-storage"
	}
	fmt.Fprintf(p.out, "Restore each of the brokers %v with %s before you start them.\n", r.Brokers, same)
}

func (p program) listBackups(ctx context.Context, s objectstore.Store) (err error) {
	names, err := backup.Names(ctx, s)
	if err != nil || len(names) == 0 {
		return cmp.Or(err, backup.ErrNoBackups)
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tBROKERS\tPARTITIONS\tSIZE")
	for _, name := range names {
		m, loadErr := backup.Load(ctx, s, name)
		if loadErr != nil {
			if !errors.Is(loadErr, objectstore.ErrNotFound) { // not found means that the backup was pruned concurrently
				err = errors.Join(err, loadErr)
			}
			continue
		}
		size := progress.Bytes(m.Bytes())
		if len(m.Missing()) > 0 {
			size += " (incomplete)"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", name, strings.Trim(fmt.Sprint(m.Brokers), "[]"), len(m.Partitions), size)
	}
	return errors.Join(err, w.Flush())
}
