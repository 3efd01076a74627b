package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/offline/inspect"
)

// errFindings means that log verify found problems, which are listed on standard output.
var errFindings = errors.New("verification found problems; see the list above")

// logCommand returns the command that examines data directories.
func (p program) logCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "log", Short: "Inspect and verify data directories", Args: noArguments,
		Long: "Inspect a data directory or individual log files, even if they are corrupt. These commands are read-only " +
			"and safe to use while a broker is running.",
		Example: "  kbroker log verify kbroker-data\n  kbroker log dump --records kbroker-data/orders-0",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usageError{fmt.Errorf("%q needs a subcommand: dump or verify", cmd.CommandPath())}
		},
	}
	cmd.AddCommand(p.logDumpCommand(), p.logVerifyCommand())
	return cmd
}

// onePath accepts exactly one argument.
func onePath(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usageError{fmt.Errorf("%q takes one path, not %d", cmd.CommandPath(), len(args))}
	}
	return nil
}

// checkLimits validates the values of the flags that addLimits adds.
func checkLimits(l inspect.Limits) error {
	if l.MaxBatchBytes < 1 || l.MaxDecompressedBytes < 1 {
		return usageError{errors.New("--max-batch and --max-decompressed must be at least 1")}
	}
	return nil
}

// addLimits adds the command-line flags that set the fields of l.
func addLimits(cmd *cobra.Command, l *inspect.Limits) {
	cmd.Flags().IntVar(&l.MaxBatchBytes, "max-batch", inspect.DefaultMaxBatchBytes,
		"For batches larger than `BYTES`, read only the header and checksum, not the records.")
	cmd.Flags().IntVar(&l.MaxDecompressedBytes, "max-decompressed", inspect.DefaultMaxDecompressedBytes,
		"Maximum size of the decompressed records of a batch, in `BYTES`.")
}
