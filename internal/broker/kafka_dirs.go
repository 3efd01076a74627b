package broker

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/offline/adopt"
)

// adoptKafkaDirs handles data directories that Apache Kafka wrote, before anything is written to them. It imports them
// if --adopt is set, and rejects them otherwise.
func (s *state) adoptKafkaDirs(ctx context.Context) error {
	if s.broker.cfg.InMemory() {
		return nil
	}
	kafkaDirs, err := cluster.FindKafkaDirs(s.fs, s.dirs, s.metadataDir, s.broker.cfg.NodeID)
	if err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	unfinished, err := adopt.Unfinished(s.fs, append([]string{s.metadataDir}, s.dirs...))
	if err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	switch {
	case !unfinished && len(kafkaDirs) == 0:
		return nil
	case s.broker.cfg.Adopt && s.broker.cfg.Cluster != nil && s.broker.cfg.Cluster.BootstrapExpect > 0:
		// Otherwise each node would form a separate cluster from its own directories.
		return fmt.Errorf(
			"adopt: --adopt conflicts with --bootstrap-expect; use --adopt on one broker only, then start the others with " +
				"empty directories and --join")
	case s.broker.cfg.Adopt:
	case unfinished:
		return fmt.Errorf(
			"data-dir: the import of Kafka's data in %s is incomplete; start with --adopt to resume it",
			strings.Join(s.broker.cfg.DataDirs, ","))
	default:
		return kafkaDirsError(kafkaDirs, s.broker.cfg.Static)
	}
	s.broker.log.Info("importing Kafka's data directories in place", "dirs", s.dirs)
	done, err := adopt.InPlace(ctx, adopt.Options{
		FS: s.fs, DataDirs: s.dirs, MetadataDir: s.metadataDir, NodeID: s.broker.cfg.NodeID,
		ClusterID:  s.broker.cfg.ClusterID,
		Static:     s.broker.cfg.Static,
		LockSource: adopt.LockSource, Out: &lineLog{log: s.broker.log}, Logger: s.broker.loggers.Logger("storage"),
		Now: time.Now,
	})
	if err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	if done {
		s.broker.log.Info("imported Kafka's data directories; Kafka's own files remain in a subdirectory of each data "+
			"directory and can be removed",
			"dirs", s.dirs, "folder", adopt.KeptDir)
	}
	return nil
}

// kafkaDirsError returns the error for Kafka's data directories. The message includes the command that imports them.
func kafkaDirsError(kafkaDirs []cluster.KafkaDir, static *config.Static) error {
	command, partitions := "kbroker adopt", 0
	for _, s := range static.Settings() {
		if s.Origin.Kind == config.FromFile {
			command += " --config " + s.Origin.Name
			break
		}
	}
	for _, k := range kafkaDirs {
		command += " --from " + k.Dir
		partitions += len(k.Partitions)
	}
	first := kafkaDirs[0]
	found := fmt.Sprintf("is an Apache Kafka data directory (cluster %s, node %d, %d partitions)", first.ClusterID,
		first.NodeID, partitions)
	if first.NodeID < 0 {
		found = "has data in Kafka's format, but no meta.properties"
	}
	return fmt.Errorf("data-dir: %s %s; nothing was changed. Adopt it into a new directory with: %s --data-dir NEW_DIR; "+
		"or in place, by starting with --adopt", first.Dir, found, command)
}

// lineLog logs each line that is written to it.
type lineLog struct {
	log  *slog.Logger
	rest []byte
}

func (l *lineLog) Write(p []byte) (int, error) {
	l.rest = append(l.rest, p...)
	for {
		line, rest, whole := bytes.Cut(l.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		l.log.Info("importing from Kafka", "step", string(line))
		l.rest = rest
	}
}
