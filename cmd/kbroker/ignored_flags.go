package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ignoreBrokerFlags makes client commands and their subcommands accept the broker's flags, with a warning. Scripts rely
// on that, because a released version accepted them. A command's own flags take precedence.
func ignoreBrokerFlags(clients []*cobra.Command, broker *pflag.FlagSet) {
	for _, cmd := range clients {
		ignoreBrokerFlags(cmd.Commands(), broker)
		var ignored []*pflag.Flag
		broker.VisitAll(func(f *pflag.Flag) {
			if cmd.Flag(f.Name) == nil {
				hidden := &pflag.Flag{Name: f.Name, Value: f.Value, NoOptDefVal: f.NoOptDefVal, Hidden: true}
				cmd.Flags().AddFlag(hidden)
				ignored = append(ignored, hidden)
			}
		})
		cmd.PreRun = func(cmd *cobra.Command, _ []string) {
			for _, f := range ignored {
				if f.Changed {
					warnOfIgnoredFlag(cmd, f.Name)
				}
			}
		}
	}
}

// clientFlagFor maps a broker's flag to the client commands' flag that was probably meant.
var clientFlagFor = map[string]string{"listen": "broker", "config": "client-config", "registry": "registry-url"}

func warnOfIgnoredFlag(cmd *cobra.Command, name string) {
	warning := fmt.Sprintf("warning: --%s configures the broker and has no effect on %s", name, cmd.CommandPath())
	if meant := cmd.Flag(clientFlagFor[name]); meant != nil {
		warning += "; did you mean --" + meant.Name + "?"
	}
	cmd.PrintErrln(warning)
}
