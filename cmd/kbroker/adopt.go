package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/offline/adopt"
	"github.com/kbroker/kbroker/storage/vfs"
)

// adoptFlags are the flags of kbroker adopt, in addition to the broker's.
type adoptFlags struct {
	from, topicConfigs                                                     []string
	topics, clusterID                                                      string
	link, copy, noGroups, noTransactions, missingEmpty, acceptLoss, dryRun bool
}

func (p program) adoptCommand() *cobra.Command {
	var f adoptFlags
	cmd := &cobra.Command{
		Use:   "adopt --from DIR [--from DIR2] --data-dir TARGET_DIR",
		Short: "Import the data directories of stopped Kafka brokers, or recover a cluster", Args: noArguments,
		Long: "Copy topics, topic configs and consumer group offsets from the data directories (log.dirs) of stopped Kafka " +
			"brokers into --data-dir, which must be a new directory or the data directory of a stopped kbroker. Kafka's " +
			"directories are not changed. If the command is interrupted, run it again to resume the import.\n\n" +
			"The command also recovers a kbroker cluster that has permanently lost the majority of its voters. Pass the " +
			"directories of the stopped survivors with --from, and a new --data-dir. The result is a standalone broker " +
			"with the cluster's records, configs, users, ACLs and tiered storage. The command prints what may be lost.",
		Example: "  kbroker adopt --from /var/lib/kafka/data --data-dir kbroker-data\n" +
			"  kbroker adopt --from /var/lib/kbroker --data-dir /var/lib/kbroker-recovered --node-id 2",
		RunE: func(cmd *cobra.Command, _ []string) error { return p.adopt(cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.from, "from", nil,
		"Import from `DIR`, a log directory (log.dirs) of a stopped Kafka broker or kbroker. Repeatable.")
	flags.StringVar(&f.topics, "topic", "",
		"Import only the topics whose whole name matches `REGEXP`. Committed offsets of other topics are skipped too.")
	flags.BoolVar(&f.noGroups, "no-groups", false, "Skip group offsets (__consumer_offsets).")
	flags.BoolVar(&f.noTransactions, "no-transactions", false,
		"Skip transactional IDs (__transaction_state). Transactions that were open in Kafka then never time out. "+
			"They block read_committed consumers until you abort them with kafka-transactions.")
	flags.BoolVar(&f.copy, "copy", false, "Copy all files instead of hard-linking them. This is the default.")
	flags.BoolVar(&f.link, "link", false, "Hard-link inactive segments instead of copying them. Source and target must "+
		"be on the same file system.")
	flags.StringArrayVar(&f.topicConfigs, "topic-config", nil,
		"Override a topic config from Kafka's metadata, as `TOPIC:KEY=VALUE`. The flag also accepts the path of a file, "+
			"which contains either one such config per line or the output of 'kafka-configs --describe --entity-type topics'. "+
			"Repeatable.")
	flags.StringVar(&f.clusterID, "cluster-id", "", "Cluster `ID` for a new --data-dir. The default is the Kafka "+
		"cluster's ID.")
	flags.BoolVar(&f.missingEmpty, "missing-as-empty", false,
		"Create an empty partition for each partition that is not found in any --from directory.")
	flags.BoolVar(&f.acceptLoss, "accept-loss", false,
		"Import partitions even if some of their records would be lost, because files are corrupt, the records "+
			"exist only in tiered storage or have all expired, or no surviving replica was in sync.")
	flags.BoolVar(&f.dryRun, "dry-run", false, "Print what would be done, and change nothing.")
	return cmd
}

func (p program) adopt(cmd *cobra.Command, f *adoptFlags) error {
	cfg, err := sources.Load(cmd.Flags())
	if err != nil {
		return err
	}
	o := adopt.Options{
		BootID: broker.BootID(),
		FS:     vfs.OS(), NodeID: cfg.NodeID, Static: cfg.Static, ClusterID: cfg.ClusterID, NoGroups: f.noGroups,
		NoTransactions: f.noTransactions, Link: f.link, SchemasTopic: cfg.Registry.Topic,
		MissingEmpty: f.missingEmpty, AcceptLoss: f.acceptLoss, DryRun: f.dryRun, LockSource: adopt.LockSource,
		Now: time.Now, NoServerProperties: !cfg.HasFile(),
	}
	switch {
	case cfg.InMemory():
		return usageError{errors.New("data-dir: cannot import into an in-memory broker. Pass a directory")}
	case f.link && f.copy:
		return usageError{errors.New("--link and --copy are mutually exclusive")}
	case len(f.from) == 0:
		return usageError{errors.New("--from is missing. Pass a data directory of a stopped Kafka broker")}
	}
	if f.clusterID != "" {
		o.ClusterID = f.clusterID
	}
	if f.topics != "" {
		if o.Topics, err = regexp.Compile("^(?:" + f.topics + ")$"); err != nil {
			return usageError{fmt.Errorf("--topic: not a regular expression: %w", err)}
		}
	}
	if o.TopicSettings, err = topicSettings(f.topicConfigs); err != nil {
		return usageError{err}
	}
	for _, dir := range f.from {
		if dir, err = config.Path(dir); err != nil {
			return usageError{fmt.Errorf("--from: %w", err)}
		}
		o.From = append(o.From, vfs.Path(dir))
	}
	for _, dir := range cfg.DataDirs {
		o.DataDirs = append(o.DataDirs, vfs.Path(dir))
	}
	if o.MetadataDir = vfs.Path(cfg.MetadataDir); cfg.MetadataDir == "" {
		o.MetadataDir = o.DataDirs[0]
	}
	o.Meter = progress.Start(p.errOut, "adopt", progress.Bytes)
	defer o.Meter.Close()
	o.Out, o.Logger = o.Meter.LineWriter(p.out), adoptLogger(cfg, o.Meter.LineWriter(p.errOut))
	_, err = adopt.Run(cmd.Context(), o)
	return err
}

// adoptLogger returns the logger for the storage and controller code that kbroker adopt and kbroker restore run. By
// default it shows only warnings and errors, because the command itself prints what it does.
func adoptLogger(cfg *config.Config, w io.Writer) *slog.Logger {
	level := cfg.LogLevel
	if level == slog.LevelInfo {
		level = slog.LevelWarn
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
}

// maxTopicConfigFile is the maximum size of a topic config file, in bytes.
const maxTopicConfigFile = 4 << 20

// topicSettings parses the --topic-config arguments. Each is TOPIC:KEY=VALUE, or the path of a file in a format that
// adopt.TopicSettings.Read accepts.
func topicSettings(given []string) (adopt.TopicSettings, error) {
	var all adopt.TopicSettings
	for _, g := range given {
		if strings.Contains(g, "=") {
			if err := all.Give(g); err != nil {
				return all, fmt.Errorf("topic-config: %w", err)
			}
			continue
		}
		file, err := config.Path(g)
		if err != nil {
			return all, fmt.Errorf("topic-config: %w", err)
		}
		info, err := os.Stat(file)
		if err == nil && info.Size() > maxTopicConfigFile {
			err = fmt.Errorf("the file is larger than %d bytes", maxTopicConfigFile)
		}
		var b []byte
		if err == nil {
			b, err = os.ReadFile(file)
		}
		if err != nil {
			return all, fmt.Errorf("topic-config: %q is neither NAME:KEY=VALUE nor a file that can be read: %w", g, err)
		}
		content, err := text.Decode(b)
		if err == nil {
			err = text.CheckUTF8(content)
		}
		if err == nil {
			err = all.Read(content)
		}
		if err != nil {
			return all, fmt.Errorf("topic-config: %s: %w", g, err)
		}
	}
	return all, nil
}
