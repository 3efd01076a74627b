package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// streamPlace stands for standard output or input.
const streamPlace = "-"

// backupFlags are the flags of kbroker backup, in addition to the broker's.
type backupFlags struct {
	keep int
	full bool
	rate string
	wait time.Duration
}

func (p program) backupCommand() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use: "backup DIR|-|s3://BUCKET/PATH", Short: "Copy a running broker or its whole cluster", Args: onePlace,
		Long: "Copies the broker that answers at --http, with all of its cluster, as of one moment: topics, settings, " +
			"users, ACLs, quotas, records, groups' offsets and schemas.\n" +
			"Records that earlier backups in the same place have aren't copied again. With -, a tar archive goes to " +
			"standard output.\nA bucket's keys, region and server are in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, " +
			"AWS_REGION and AWS_ENDPOINT_URL.\n" +
			"The broker needs --backups on, or users of --user. kbroker restore reads the copy.",
		Example: "  kbroker backup /var/backups/kbroker --keep 7\n  kbroker backup - | gzip > kbroker.tar.gz",
		RunE:    func(cmd *cobra.Command, args []string) error { return p.backup(cmd, args[0], f) },
	}
	flags := cmd.Flags()
	flags.IntVar(&f.keep, "keep", 0, "afterwards remove all backups there but the newest `N`; by default all stay")
	flags.BoolVar(&f.full, "full", false, "copy all records again, also those that earlier backups have")
	flags.StringVar(&f.rate, "rate", "", "the most that is copied in a second, as a `SIZE` such as 50MiB")
	flags.DurationVar(&f.wait, "wait", 2*time.Minute, "how long to wait for a broker that restarts, or for a leader")
	return cmd
}

// onePlace allows the one argument that says where backups are.
func onePlace(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || strings.TrimSpace(args[0]) == "" {
		return usageError{errors.New("the backups' place is missing (allowed: a folder, - for a stream, s3://BUCKET/PATH)")}
	}
	return noArguments(cmd, args[1:])
}

// storeAt returns the folder or bucket that an argument names.
func storeAt(place string) (backup.Store, error) {
	if strings.HasPrefix(strings.ToLower(place), "s3://") {
		bucket, err := backup.OpenBucket(place, os.Getenv)
		if err != nil {
			return nil, usageError{err}
		}
		return bucket, nil
	}
	if strings.Contains(place, "://") {
		return nil, usageError{fmt.Errorf("%q is no place for backups (allowed: a folder, -, s3://BUCKET/PATH)", place)}
	}
	dir, err := config.Path(place)
	if err != nil {
		return nil, usageError{err}
	}
	return backup.Folder(dir), nil
}

func (p program) backup(cmd *cobra.Command, place string, f backupFlags) error {
	cfg, err := config.Load(cmd.Flags())
	if err != nil {
		return err
	}
	o, report := backup.TakeOptions{Full: f.full}, p.out
	if f.rate != "" {
		if o.BytesPerSecond, err = config.ParseSize(f.rate); err != nil || o.BytesPerSecond <= 0 {
			return usageError{fmt.Errorf("rate: %q is no size (allowed: such as 50MiB)", f.rate)}
		}
	}
	switch {
	case cmd.Flags().Changed("keep") && (f.keep < 1 || place == streamPlace):
		return usageError{fmt.Errorf("keep: %d (allowed: 1 or more, for a folder or a bucket)", f.keep)}
	case place == streamPlace && kafkaclient.IsTerminal(p.out):
		return usageError{errors.New("a backup isn't written to a terminal (allowed: > FILE, or a pipe)")}
	case place == streamPlace:
		o.To, report = backup.NewStream(p.out), p.errOut
	default:
		if o.To, err = storeAt(place); err != nil {
			return err
		}
	}
	if o.From, err = backupSource(cfg, f.wait); err != nil {
		return err
	}
	defer o.From.Client.CloseIdleConnections()
	o.Meter = progress.Start(p.errOut, "backup", progress.Bytes)
	m, written, err := backup.Take(cmd.Context(), o)
	o.Meter.Close()
	if stream, ok := o.To.(io.Closer); ok && err == nil {
		err = stream.Close()
	}
	if err != nil {
		return fmt.Errorf("no backup was made: %w", err)
	}
	fmt.Fprintf(report, "Backup %s: %d partitions, %s, of which %s are new.\n", m.Name(), len(m.Partitions),
		progress.Bytes(m.Bytes()), progress.Bytes(min(written, m.Bytes())))
	if place == streamPlace {
		return nil
	}
	removed, err := backup.Prune(cmd.Context(), o.To, f.keep, m.Name(), time.Now())
	if err != nil {
		return fmt.Errorf("the backup is whole, but older ones can't be removed: %w", err)
	}
	if removed > 0 {
		fmt.Fprintf(report, "Older backups removed: %d.\n", removed)
	}
	return nil
}

// backupSource returns the broker at --http, with the first user of --user.
func backupSource(cfg *config.Config, patience time.Duration) (*backup.Source, error) {
	address, err := addressToAsk(cfg, nil)
	if err != nil {
		return nil, err
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	user, password := cfg.FirstUser()
	// No proxy: the broker is on this machine or in its network.
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: askingTLS(cfg, parsed.Host),
		MaxIdleConnsPerHost: backup.Workers}}
	return &backup.Source{URL: address, Client: client, User: user, Password: string(password), Patience: patience}, nil
}
