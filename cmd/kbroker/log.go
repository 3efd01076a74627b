package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/offline/inspect"
)

// errFindings says that log verify found problems. They are listed on standard output.
var errFindings = errors.New("something is wrong; see above")

// logCommand returns the command that examines data directories.
func (p program) logCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "log", Short: "Look into a data directory", Args: noArguments,
		Long: "Look into a data directory, or into files of one, whatever state they are in. Nothing is changed, and a " +
			"broker may be using them.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usageError{fmt.Errorf("%q needs a command: dump or verify", cmd.CommandPath())}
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

// addLimits adds the flags of inspect.Limits.
func addLimits(cmd *cobra.Command, l *inspect.Limits) {
	cmd.Flags().IntVar(&l.MaxBatchBytes, "max-batch", inspect.DefaultMaxBatchBytes,
		"the largest batch, in bytes, whose records are read")
	cmd.Flags().IntVar(&l.MaxDecompressedBytes, "max-decompressed", inspect.DefaultMaxDecompressedBytes,
		"how many bytes the records of a batch may unpack to")
}
