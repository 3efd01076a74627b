package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
)

// streamLocation is the backup location that means standard output or standard input.
const streamLocation = "-"

const s3Help = "For S3, credentials, region and endpoint are resolved in the same way as in the AWS CLI: from " +
	"AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL, a profile, or an IAM role."

// backupFlags are the flags of kbroker backup, in addition to the broker's.
type backupFlags struct {
	options backup.TakeOptions
	rate    string
	wait    time.Duration
	s3      objectstore.S3Options
}

func (p program) backupCommand() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use: "backup DIR|-|s3://BUCKET/PATH", Short: "Back up a running broker or cluster", Args: oneLocation,
		Long: "Take a consistent point-in-time backup of the cluster that the broker at --http belongs to. It includes " +
			"topics, configs, users, ACLs, quotas, records, committed offsets and schemas. Backups must be enabled on the " +
			"broker with --backups=on, which is the default if the broker runs with --user or with --control=on.\n\nBackups " +
			"in the same directory or S3 path share files, so each backup copies only the records that are new since the " +
			"previous one. If the location is -, a tar archive is written to standard output. The exit code is 0 only if the " +
			"backup is complete.\n\n" + s3Help,
		Example: "  kbroker backup /var/backups/kbroker --keep 7\n" +
			"  kbroker backup s3://my-bucket/kbroker --http broker-1:9644 --user-file users.txt\n" +
			"  kbroker backup - | gzip > kbroker.tar.gz",
		PreRun: warnOfGuessedCommand,
		RunE:   func(cmd *cobra.Command, args []string) error { return p.backup(cmd, args[0], f) },
	}
	flags := cmd.Flags()
	flags.IntVar(&f.options.Keep, "keep", 0, "After the backup, delete all but the latest `N` backups. By default "+
		"all are kept.")
	flags.BoolVar(&f.options.Full, "full", false, "Copy all records, including those that earlier backups already "+
		"contain.")
	flags.BoolVar(&f.options.SkipVerify, "skip-verify", false, "Reuse the files of earlier backups without verifying "+
		"their checksums. Faster, but corruption goes unnoticed until you run 'kbroker backup verify'.")
	flags.BoolVar(&f.options.AcceptLoss, "accept-loss", false, "Create the backup even if some partitions are "+
		"offline or corrupt. If none is, let --keep delete the backups that earlier runs kept for their lost records.")
	flags.StringVar(&f.rate, "rate", "", "Maximum read rate from the brokers, as a `SIZE` per second, such as 50MiB.")
	flags.Var(text.NewDurationFlag(&f.wait, 2*time.Minute), "wait", "How long to wait for a broker to restart or "+
		"for a partition to get a leader.")
	addS3AddressingFlag(flags, &f.s3)
	flags.StringVar(&f.s3.Encryption, "s3-sse", "", "Server-side encryption `TYPE`: AES256, aws:kms or aws:kms:dsse. "+
		"The default is the bucket's setting.")
	flags.StringVar(&f.s3.KMSKeyID, "s3-sse-kms-key-id", "", "Encrypt with the KMS key that has this `ID`.")
	cmd.AddCommand(p.verifyBackupCommand())
	return cmd
}

func addS3AddressingFlag(flags *pflag.FlagSet, o *objectstore.S3Options) {
	flags.StringVar(&o.Addressing, "s3-addressing", "", "S3 URL `STYLE`: virtual or path. The default is virtual for "+
		"Amazon S3, and path if AWS_ENDPOINT_URL is set.")
}

// oneLocation accepts exactly one argument, the backup location.
func oneLocation(_ *cobra.Command, args []string) error {
	if len(args) == 0 || strings.TrimSpace(args[0]) == "" {
		return usageError{errors.New("the backup location is missing. Pass a directory, s3://BUCKET/PATH, or - for a tar " +
			"archive on standard input or output")}
	}
	if len(args) > 1 {
		return usageError{fmt.Errorf("unexpected argument %q after the backup location %q", args[1], args[0])}
	}
	return nil
}

// openStore returns the directory or bucket that an argument names.
func openStore(ctx context.Context, location string, s3 objectstore.S3Options) (objectstore.Store, error) {
	switch {
	case objectstore.IsS3URL(location):
		bucket, err := s3store.Open(ctx, location, s3)
		if err != nil {
			return nil, usageError{err}
		}
		return bucket, nil
	case strings.Contains(location, "://"):
		return nil, usageError{fmt.Errorf("unsupported backup location %q. Use a directory, s3://BUCKET/PATH or -", location)}
	}
	dir, err := config.Path(location)
	if err = errors.Join(err, rejectS3Flags(s3)); err != nil {
		return nil, usageError{err}
	}
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return nil, usageError{fmt.Errorf("%s is not a directory. To read or write a tar archive, pass - as the location "+
			"and redirect standard input or output", dir)}
	}
	return objectstore.Directory(dir), nil
}

// rejectS3Flags returns an error if an S3 flag is set for a location that isn't in S3, so that users don't assume that
// a directory or a stream is encrypted.
func rejectS3Flags(s3 objectstore.S3Options) error {
	if s3 != (objectstore.S3Options{}) {
		return errors.New("the --s3 flags apply only if the location is s3://BUCKET/PATH")
	}
	return nil
}

// openBackups returns the store that an argument names, or nil for standard input.
func openBackups(ctx context.Context, location string, s3 objectstore.S3Options) (objectstore.Store, error) {
	if location != streamLocation {
		return openStore(ctx, location, s3)
	}
	if kafkaclient.IsTerminal(os.Stdin) {
		return nil, usageError{errors.New("cannot read the backup archive: standard input is a terminal. Redirect it from " +
			"a file or a pipe")}
	}
	return nil, nil
}

func (p program) backup(cmd *cobra.Command, location string, f backupFlags) error {
	t, err := newTarget(cmd, nil)
	if err != nil {
		return err
	}
	o, report := f.options, p.out
	if f.rate != "" {
		if o.BytesPerSecond, err = config.ParseSize(f.rate); err != nil || o.BytesPerSecond <= 0 {
			return usageError{fmt.Errorf("--rate must be a size such as 50MiB, not %q", f.rate)}
		}
	}
	switch keep := cmd.Flags().Changed("keep"); {
	case f.wait < 0:
		return usageError{fmt.Errorf("--wait must not be negative, but is %v", f.wait)}
	case keep && o.Keep < 1:
		return usageError{fmt.Errorf("--keep must be at least 1, not %d", o.Keep)}
	case location != streamLocation:
		if o.To, err = openStore(cmd.Context(), location, f.s3); err != nil {
			return err
		}
	case keep:
		return usageError{errors.New("--keep needs a directory or a bucket, because an archive on standard output holds " +
			"only one backup")}
	case rejectS3Flags(f.s3) != nil:
		return usageError{rejectS3Flags(f.s3)}
	case kafkaclient.IsTerminal(p.out):
		return usageError{errors.New("cannot write the backup archive: standard output is a terminal. Redirect it to a " +
			"file or a pipe")}
	default:
		o.To, report = backup.NewStream(p.out), p.errOut
	}
	client, err := newBackupClient(cmd.Context(), t, f.wait)
	if err != nil {
		return err
	}
	defer client.HTTP.CloseIdleConnections()
	o.From, o.Meter = client, progress.Start(p.errOut, "backup", progress.Bytes)
	taken, err := backup.Take(cmd.Context(), o)
	o.Meter.Close()
	return p.reportBackup(report, taken, err)
}

func (p program) reportBackup(out io.Writer, taken backup.Taken, err error) error {
	m := taken.Backup
	if m != nil {
		fmt.Fprintf(out, "Backup %s: %s, %s, of which %s are new.\n", m.Name, text.Counted(len(m.Partitions), "partition"),
			progress.Bytes(m.Bytes()), progress.Bytes(min(taken.WrittenBytes, m.Bytes())))
		printList(p.errOut, "The backup is incomplete:", m.Missing())
	}
	if len(taken.Pruned) > 0 {
		fmt.Fprintf(out, "Older backups removed: %d.\n", len(taken.Pruned))
	}
	if m != nil && slices.Contains(taken.Pruned, m.Name) {
		fmt.Fprintln(out, "This backup was also removed by --keep, because a concurrent command created a newer one.")
	}
	for _, warning := range taken.Warnings {
		fmt.Fprintln(p.errOut, "warning:", text.Printable(warning))
	}
	p.printDifferences(err)
	switch {
	case err == nil && taken.TierProblem != "":
		return fmt.Errorf("the backup was stored, but it may lack records or have wrong ones, because a check of tiered "+
			"storage has failed (%s). Run kbroker tier check on that broker. Until then, --keep deletes no backups",
			taken.TierProblem)
	case err == nil:
		return nil
	case m == nil:
		return fmt.Errorf("no backup was created: %w", err)
	}
	return fmt.Errorf("the backup was stored, but deleting older ones failed: %w", err)
}

// printDifferences prints the details of a *backup.LossError.
func (p program) printDifferences(err error) {
	if loss, ok := errors.AsType[*backup.LossError](err); ok {
		printList(p.errOut, "This data would be lost:", loss.Differences)
	}
}

// printList prints a heading followed by the indented lines. It prints nothing if there are no lines.
func printList(out io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintln(out, heading)
	}
	for _, line := range lines {
		fmt.Fprintln(out, " ", text.Printable(line))
	}
}

// newBackupClient returns a client for the target's HTTP port.
func newBackupClient(ctx context.Context, t target, wait time.Duration) (*backup.Client, error) {
	port, err := t.clusterPort(ctx)
	if err != nil {
		return nil, err
	}
	user, password, err := port.Login()
	if err != nil {
		return nil, err
	}
	return &backup.Client{URL: port.URL, HTTP: port.Client(backup.Workers + 1), User: user, Password: password,
		Unauthorized: port.Unauthorized(), Wait: wait}, nil
}
