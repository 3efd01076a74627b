package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

func (p program) verifyBackupCommand() *cobra.Command {
	o := backup.VerifyOptions{Stream: os.Stdin}
	var s3 objectstore.S3Options
	cmd := &cobra.Command{
		Use: "verify DIR|-|s3://BUCKET/PATH", Short: "Check that backups are complete and intact", Args: oneLocation,
		Long: "Verify the checksum of every file of every backup in the given directory, S3 path or archive. The " +
			"command is read-only and needs no broker. The exit code is 1 if a backup is corrupt or incomplete, or if " +
			"the location has no backups.\n\n" + s3Help,
		Example: "  kbroker backup verify /var/backups/kbroker\n  gunzip < kbroker.tar.gz | kbroker backup verify -",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.From, err = openBackups(cmd.Context(), args[0], s3); err != nil {
				return err
			}
			o.Meter = progress.Start(p.errOut, "verify", progress.Bytes)
			results, err := backup.Verify(cmd.Context(), o)
			o.Meter.Close()
			return errors.Join(err, p.reportVerified(results))
		},
	}
	cmd.Flags().StringVar(&o.Name, "backup", "", "Check only the backup with this `NAME`.")
	addS3AddressingFlag(cmd.Flags(), &s3)
	return cmd
}

func (p program) reportVerified(results []backup.Verified) error {
	failed := 0
	for _, r := range results {
		if len(r.Problems) > 0 {
			failed++
			printList(p.out, r.Name+": FAILED", r.Problems)
		} else {
			fmt.Fprintf(p.out, "%s: ok, %s, %s\n", r.Name, text.Counted(r.Partitions, "partition"), progress.Bytes(r.Bytes))
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %s failed the check. To repair the corrupt files, take a new backup to the same location. "+
			"That works only if the brokers still have the affected records",
			failed, text.Counted(len(results), "backup"))
	}
	return nil
}
