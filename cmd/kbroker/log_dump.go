package main

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/offline/inspect"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (p program) logDumpCommand() *cobra.Command {
	var o inspect.DumpOptions
	var key string
	cmd := &cobra.Command{
		Use: "dump FILE|DIR", Short: "Show what files of a data directory hold", Args: onePath,
		Long: "Show what a file of a data directory, a partition's folder or a whole data directory holds: batches, " +
			"records, indexes, producer snapshots,\n" +
			"checkpoints. Records of __consumer_offsets, __transaction_state and __cluster_metadata, and control records, " +
			"are decoded.\n" +
			"What is damaged is marked with BAD, its position and the reason, and what follows is shown from the next good " +
			"batch on.",
		Example: "  kbroker log dump --records --from-offset 1200 --limit 10 kbroker-data/orders-0\n" +
			"  kbroker log dump --key billing kbroker-data/__consumer_offsets-12\n" +
			"  kbroker log dump --json kbroker-data/orders-0 | jq 'select(.kind == \"BAD\")'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("key") {
				o.Key = &key
			}
			if o.FromOffset < 0 || o.ToOffset < -1 || o.Limit < 0 || o.MaxValueBytes < 0 || o.MaxBatchBytes < 1 ||
				o.MaxDecompressedBytes < 1 {
				return usageError{fmt.Errorf("numbers can't be negative")}
			}
			out := bufio.NewWriter(p.out)
			return errors.Join(inspect.Dump(cmd.Context(), vfs.OS(), args[0], out, o), out.Flush())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.JSON, "json", false, "print JSON, one object a line")
	f.BoolVar(&o.Records, "records", false, "show the records of each batch")
	f.BoolVar(&o.Indexes, "indexes", false, "show index files of folders, too")
	f.StringVar(&key, "key", "",
		"show only records with this key; in internal topics, those whose group, topic or transactional id has it in its name")
	f.Int64Var(&o.FromOffset, "from-offset", 0, "the first offset to show")
	f.Int64Var(&o.ToOffset, "to-offset", -1, "the last offset to show; -1 is the end")
	f.Int64Var(&o.Limit, "limit", 0, "how many batches, records or entries to show; 0 is all")
	f.IntVar(&o.MaxValueBytes, "max-value", inspect.DefaultMaxValueBytes,
		"how many bytes of a key, value or header to show")
	addLimits(cmd, &o.Limits)
	return cmd
}
