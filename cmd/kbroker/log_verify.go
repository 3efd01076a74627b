package main

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/offline/inspect"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (p program) logVerifyCommand() *cobra.Command {
	o := inspect.VerifyOptions{Records: true}
	var asJSON, quick, quiet bool
	cmd := &cobra.Command{
		Use: "verify DIR", Short: "Check a data directory and say what a start would do to it", Args: onePath,
		Long: "Check a data directory, or the folder of one partition: every batch and its records, offsets, epochs, " +
			"indexes, transactions, snapshots and checkpoints,\n" +
			"against each other. Nothing is changed. Each finding is damage (records are lost or unreadable, or would be " +
			"after a start), mend (a file that a start or\n" +
			"the next reader makes anew) or note. What a start would cut off is tried out in memory.\n\n" +
			"Exit code: 0 where there are notes at most, 1 where there is damage or something to mend, 2 for a wrong command " +
			"line.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.MaxBatchBytes < 1 || o.MaxDecompressedBytes < 1 {
				return usageError{fmt.Errorf("numbers can't be negative")}
			}
			o.Records, o.Now = !quick, time.Now()
			meter := progress.Start(p.errOut, "verify", progress.Bytes)
			defer meter.Close()
			if meter != nil {
				meter.Expect(logBytes(args[0]))
				o.Checked = meter.Add
			}
			out := bufio.NewWriter(meter.Beside(p.out))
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
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, one object a line")
	cmd.Flags().BoolVar(&quick, "quick", false, "check batches and their checksums, but not the records in them")
	cmd.Flags().BoolVar(&quiet, "quiet", false, "don't print notes")
	addLimits(cmd, &o.Limits)
	return cmd
}

// logBytes returns the size of the .log files in a folder and in its folders, as far as they can be listed.
func logBytes(dir string) (n int64) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error { // the check reports errors
		switch {
		case err != nil:
		case e.IsDir() && path.Dir(name) != ".":
			return fs.SkipDir
		case path.Ext(name) == ".log":
			if info, err := e.Info(); err == nil {
				n += info.Size()
			}
		}
		return nil
	})
	return n
}
