package main

import (
	"bufio"
	"errors"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/offline/inspect"
)

func (p program) logDumpCommand() *cobra.Command {
	var o inspect.DumpOptions
	var key string
	cmd := &cobra.Command{
		Use: "dump FILE|DIR", Short: "Print the contents of log files", Args: onePath,
		Long: "Print the contents of a file, a partition directory or a whole data directory: batches, records, indexes, " +
			"producer snapshots and checkpoints. Control records and the records of __consumer_offsets, __transaction_state " +
			"and __cluster_metadata are decoded. FILE may be an object of tiered storage, also as an s3:// URL.\n\n" +
			"Corrupt data is marked BAD, with its position in the file and a " +
			"description of the corruption. The output continues at the next valid batch.",
		Example: "  kbroker log dump --records --from-offset 1200 --limit 10 kbroker-data/orders-0\n" +
			"  kbroker log dump --key billing kbroker-data/__consumer_offsets-12\n" +
			"  kbroker log dump --json kbroker-data/orders-0 | jq 'select(.kind == \"BAD\")'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("key") {
				o.Key = &key
			}
			if o.FromOffset < 0 || o.ToOffset < -1 || o.Limit < 0 || o.MaxValueBytes < 0 {
				return usageError{errors.New("--from-offset, --to-offset, --limit and --max-value must not be negative")}
			}
			if err := checkLimits(o.Limits); err != nil {
				return err
			}
			fsys, name, err := dumpSource(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			out := bufio.NewWriter(p.out)
			return errors.Join(inspect.Dump(cmd.Context(), fsys, name, out, o), out.Flush())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.JSON, "json", false, "Print one JSON object per line.")
	f.BoolVar(&o.Records, "records", false, "Print the records of each batch.")
	f.BoolVar(&o.Indexes, "indexes", false, "When dumping a directory, also print its index files.")
	f.StringVar(&key, "key", "",
		"Print only records with this `KEY`. In internal topics, KEY is matched as a substring of the group ID, topic name "+
			"or transactional ID.")
	f.Int64Var(&o.FromOffset, "from-offset", 0, "Start at this `OFFSET`.")
	f.Int64Var(&o.ToOffset, "to-offset", -1, "Stop after this `OFFSET`.")
	f.Int64Var(&o.Limit, "limit", 0, "Print at most `N` batches, records or entries.")
	f.IntVar(&o.MaxValueBytes, "max-value", inspect.DefaultMaxValueBytes,
		"Truncate keys, values and headers to this many `BYTES`.")
	addLimits(cmd, &o.Limits)
	return cmd
}
