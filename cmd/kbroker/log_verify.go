package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/offline/inspect"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (p program) logVerifyCommand() *cobra.Command {
	o := inspect.VerifyOptions{Records: true, BootID: broker.BootID()}
	var asJSON, quick, quiet bool
	var tiered string
	var s3 objectstore.S3Options
	cmd := &cobra.Command{
		Use: "verify DIR", Short: "Check a data directory for corruption", Args: onePath,
		Long: "Check the batches, records, offsets, epochs, indexes, transactions, snapshots and checkpoints of a data " +
			"directory or a partition directory for corruption and inconsistencies. The command modifies nothing. It " +
			"simulates log recovery in memory, and reports what the broker would truncate at its next startup.\n\nEach " +
			"finding has one of these labels:\n" +
			"  damage  corruption: records are lost or unreadable, now or after a restart\n" +
			"  mend    repairable: the broker fixes it at startup or on the next read\n" +
			"  note    no action is needed\n\n" +
			"The exit code is 1 if there are findings other than notes, and 0 otherwise.",
		Example: "  kbroker log verify kbroker-data\n  kbroker log verify --quick --json kbroker-data/orders-0",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkLimits(o.Limits); err != nil {
				return err
			}
			if cmd.Flags().Changed("tiered-storage") {
				var err error
				if o.Store, err = openExistingStore(cmd.Context(), tiered, s3); err != nil {
					return fmt.Errorf("--tiered-storage: %w", err)
				}
			}
			o.Records, o.Now = !quick, time.Now()
			meter := progress.Start(p.errOut, "verify", progress.Bytes)
			defer meter.Close()
			if meter != nil {
				meter.Expect(logBytes(args[0]))
				o.Checked = meter.Add
			}
			out := bufio.NewWriter(meter.LineWriter(p.out))
			write := inspect.WriteFindings(out, asJSON)
			o.Found = func(f inspect.Finding) error {
				if quiet && f.Severity == inspect.Note {
					return nil
				}
				return errors.Join(write(f), out.Flush())
			}
			report, err := inspect.Verify(cmd.Context(), vfs.OS(), args[0], o)
			meter.Close()
			if err == nil {
				err = report.Write(out, asJSON)
			}
			if err = errors.Join(err, out.Flush()); err == nil && report.Wrong() {
				err = errFindings
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print one JSON object per line.")
	cmd.Flags().BoolVar(&quick, "quick", false, "Check batches and their checksums, but not their records.")
	cmd.Flags().BoolVar(&quiet, "quiet", false, "Don't print findings with the label \"note\".")
	cmd.Flags().StringVar(&tiered, "tiered-storage", "", "Also download and check the remote log segments in "+
		"tiered storage at `LOCATION` (s3://BUCKET/PATH or a directory).")
	addS3AddressingFlag(cmd.Flags(), &s3)
	addLimits(cmd, &o.Limits)
	return cmd
}

// openExistingStore is like openStore, but fails if the directory doesn't exist. Otherwise a mistyped path would cause
// every object to be reported as lost.
func openExistingStore(ctx context.Context, location string, s3 objectstore.S3Options) (objectstore.Store, error) {
	if !objectstore.IsS3URL(location) {
		dir, err := config.Path(location)
		if err == nil {
			_, err = os.Stat(dir)
		}
		if err != nil {
			return nil, usageError{err}
		}
	}
	return openStore(ctx, location, s3)
}

// logBytes returns the size of the .log files in a directory and its subdirectories, ignoring errors.
func logBytes(dir string) (n int64) {
	// Errors are ignored here, because the verification itself reports them.
	root := os.DirFS(dir)
	for _, pattern := range []string{"*.log", "*/*.log"} { // unlike a walk, this follows symbolic links
		names, _ := fs.Glob(root, pattern)
		for _, name := range names {
			if info, err := fs.Stat(root, name); err == nil {
				n += info.Size()
			}
		}
	}
	return n
}
