package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// restoreFlags are the flags of kbroker restore, in addition to the broker's.
type restoreFlags struct {
	name, until string
	alone, list bool
}

func (p program) restoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore DIR|-|s3://BUCKET/PATH", Short: "Make a broker's data directory of a backup", Args: onePlace,
		Long: "Fills an empty --data-dir with the newest backup that kbroker backup has made in that place. Then start " +
			"the broker on it.\nFor a cluster, stop all brokers, and restore the same backup for each, with its --node-id. " +
			"A run that was interrupted is run again.",
		Example: "  kbroker restore /var/backups/kbroker --data-dir /var/lib/kbroker\n" +
			"  kbroker restore /var/backups/kbroker --data-dir before --until '2026-03-01 14:30'",
		RunE: func(cmd *cobra.Command, args []string) error { return p.restore(cmd, args[0], f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.name, "backup", "", "the `NAME` of the backup; by default the newest, or the first after --until")
	flags.StringVar(&f.until, "until", "", "leave out what came after a `TIME`, such as 2026-03-01T14:30:00Z; without a "+
		"zone it is this machine's")
	flags.BoolVar(&f.alone, "alone", false, "make one broker with all partitions of a cluster")
	flags.BoolVar(&f.list, "list", false, "list the backups, and change nothing")
	return cmd
}

// parseMoment reads a date with a time of day, and perhaps a zone.
func parseMoment(s string) (time.Time, error) {
	written := strings.Replace(strings.ToUpper(strings.TrimSpace(s)), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, written, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is no time (allowed: such as 2026-03-01T14:30:00Z or '2026-03-01 14:30')", s)
}

func (p program) restore(cmd *cobra.Command, place string, f restoreFlags) error {
	cfg, err := config.Load(cmd.Flags())
	if err != nil {
		return err
	}
	o := backup.RestoreOptions{Name: f.name, Alone: f.alone, NodeID: cfg.NodeID, Static: cfg.Static,
		Logger: adoptLogger(cfg, p.errOut), Stream: os.Stdin}
	if cmd.Flags().Changed("until") {
		if o.Until, err = parseMoment(f.until); err != nil {
			return usageError{fmt.Errorf("until: %w", err)}
		}
	}
	switch {
	case place != streamPlace:
		if o.From, err = storeAt(place); err != nil {
			return err
		}
	case f.list:
		return usageError{errors.New("list: a stream has one backup (allowed: a folder or a bucket)")}
	case kafkaclient.IsTerminal(os.Stdin):
		return usageError{errors.New("a backup isn't read from a terminal (allowed: < FILE, or a pipe)")}
	}
	if f.list {
		return p.listBackups(cmd.Context(), o.From)
	}
	if cfg.InMemory() {
		return usageError{errors.New("data-dir: a backup can't be restored into memory (allowed: a directory)")}
	}
	if isDefault(cfg, "node-id") {
		o.NodeID = -1
	}
	for _, dir := range append([]string{cmp.Or(cfg.MetadataDir, cfg.DataDirs[0])}, cfg.DataDirs...) {
		if dir, err = filepath.Abs(dir); err != nil {
			return fmt.Errorf("data-dir: %w", err)
		}
		o.DataDirs = append(o.DataDirs, filepath.ToSlash(dir))
	}
	o.MetadataDir, o.DataDirs = o.DataDirs[0], o.DataDirs[1:]
	o.Meter = progress.Start(p.errOut, "restore", progress.Bytes)
	r, err := backup.Restore(cmd.Context(), o)
	o.Meter.Close()
	if err != nil {
		return err
	}
	fmt.Fprintf(p.out, "Restored backup %s as broker %d, with %d partitions, in %s.\n", r.Backup.Name(), r.NodeID,
		r.Partitions, text.Printable(strings.Join(o.DataDirs, ", ")))
	if len(r.Brokers) > 1 {
		same := "--backup " + r.Backup.Name()
		if !o.Until.IsZero() {
			same += " --until " + o.Until.UTC().Format(time.RFC3339Nano)
		}
		fmt.Fprintf(p.out, "Restore each of the brokers %v with %s before you start them.\n", r.Brokers, same)
	}
	for _, note := range r.Notes {
		fmt.Fprintln(p.out, text.Printable(note))
	}
	return nil
}

func (p program) listBackups(ctx context.Context, s backup.Store) (err error) {
	names, err := backup.Names(ctx, s)
	if err != nil || len(names) == 0 {
		return cmp.Or(err, errors.New("there is no backup in that place"))
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tBROKERS\tPARTITIONS\tSIZE")
	for _, name := range names {
		m, problem := backup.Load(ctx, s, name)
		if err = errors.Join(err, problem); problem == nil {
			fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", name, strings.Trim(fmt.Sprint(m.Brokers), "[]"), len(m.Partitions),
				progress.Bytes(m.Bytes()))
		}
	}
	return errors.Join(err, w.Flush())
}
