package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// guessedBackupCommands are the words that people try as subcommands of kbroker backup.
var guessedBackupCommands = []string{"list", "ls", "status", "show", "describe", "info", "check", "create", "start",
	"run", "now", "restore", "delete", "prune", "help"}

// warnOfGuessedCommand warns if the location of a backup was probably meant as a subcommand.
func warnOfGuessedCommand(cmd *cobra.Command, args []string) {
	if slices.Contains(guessedBackupCommands, strings.ToLower(args[0])) {
		cmd.PrintErrf("warning: %[1]s is not a subcommand, so this writes a backup to the directory ./%[1]s. To list the "+
			"backups in DIR, run 'kbroker restore DIR --list'. To check them, run 'kbroker backup verify DIR'.\n", args[0])
	}
}
