package main

import (
	"maps"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/config"
)

// brokerFlags returns a new set of the broker's flags, each in its help section.
func brokerFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	for _, g := range config.FlagGroups() {
		for _, name := range g.Flags {
			setFlagGroup(flags.Lookup(name), g.Title)
		}
	}
	// "Default: 1" would be wrong for a broker in a cluster.
	flags.Lookup("node-id").Annotations[defaultInUsageAnnotation] = nil
	return flags
}

// restoredNodeUsage describes restore's --node-id, which doesn't have the broker's default.
const restoredNodeUsage = "Node ID of the broker that will use the data directory. Required when restoring a " +
	"cluster backup, unless --standalone is set. By default, the ID is taken from the backup."

// sharedFlags describes the broker flags that are relevant to a subcommand.
type sharedFlags struct {
	// title is the title of their help section.
	title string
	// usage maps each relevant flag to its description for this command. If it is nil, all broker flags are relevant and
	// keep their descriptions.
	usage map[string]string
	// connects is set if the command also has a client's flags.
	connects bool
}

// with returns a copy of s with the given flags added or replaced.
func (s sharedFlags) with(usage map[string]string) sharedFlags {
	all := maps.Clone(s.usage)
	maps.Copy(all, usage)
	s.usage = all
	return s
}

// sharedFlagsByCommand lists the commands that read a broker's configuration. They accept all broker flags, so that a
// script can pass the same flags to the broker and to the command, but help and completion offer only the relevant
// ones. In a key, * stands for any subcommand.
func sharedFlagsByCommand() map[string]sharedFlags {
	overHTTP := sharedFlags{title: connectionFlagsTitle, connects: true, usage: map[string]string{
		"http":     "`HOST:PORT` of the broker's HTTP listener.",
		"http-tls": "Connect to --http with TLS.",
		"config":   "The broker's configuration file, from which the connection settings are read.",
		"data-dir": "The broker's data directory. If the broker generated a CA there, the command trusts that CA for TLS.",
	}}
	authenticated := overHTTP.with(map[string]string{
		"user":      "Authenticate as this user.",
		"user-file": "Authenticate as the first user in this file, which has one NAME:PASSWORD per line.",
	})
	kafkaListener := func(when string) map[string]string {
		return map[string]string{"listen": "The broker's Kafka listener, used " + when + ".",
			"tls": "Connect to --listen with TLS."}
	}
	offline := sharedFlags{title: targetFlagsTitle, usage: map[string]string{
		"data-dir": "Target data directory. Separate several directories with commas.",
		"node-id":  "Node ID of the broker that will use the data directory.",
		"config":   "Configuration file of the broker that will use the data directory.",
		"set":      "Set a Kafka broker property that the broker will run with. Repeatable.",
		"profile":  "The profile that the broker will run with.",
	}}
	return map[string]sharedFlags{
		"kbroker config":         {},
		"kbroker exec":           {},
		"kbroker for-tests":      {},
		"kbroker healthcheck":    overHTTP.with(kafkaListener("if HTTP is disabled")),
		"kbroker status":         overHTTP,
		"kbroker cluster status": authenticated,
		"kbroker cluster scrub":  authenticated,
		"kbroker cluster *":      authenticated.with(kafkaListener("if its address can't be discovered through --http")),
		"kbroker follow *":       authenticated,
		"kbroker tier *":         authenticated,
		"kbroker backup":         authenticated,
		"kbroker restore":        offline.with(map[string]string{"node-id": restoredNodeUsage}),
		"kbroker adopt":          offline.with(map[string]string{"log-level": "Log level.", "log-format": "Log format."}),
	}
}

// shareBrokerFlags adds the broker's flags to cmd and its subcommands, if byCommand lists them. A command's own flag
// takes precedence over a broker flag with the same name.
func shareBrokerFlags(cmd *cobra.Command, broker *pflag.FlagSet, byCommand map[string]sharedFlags) {
	for _, c := range cmd.Commands() {
		shareBrokerFlags(c, broker, byCommand)
	}
	shared, reads := byCommand[cmd.CommandPath()]
	if !reads && cmd.HasParent() {
		shared, reads = byCommand[cmd.Parent().CommandPath()+" *"]
	}
	if !reads {
		return
	}
	if takesAll := shared.usage == nil; takesAll {
		addHelpAll(cmd)
	}
	if shared.connects {
		addClientFlags(cmd)
	}
	broker.VisitAll(func(f *pflag.Flag) {
		if cmd.Flags().Lookup(f.Name) == nil {
			cmd.Flags().AddFlag(shared.describe(*f))
		}
		// Boolean flags must also be registered on the parent command. Otherwise, in "cluster --tls status", the parent would
		// take "status" as the value of --tls.
		if parent := cmd.Parent().Flags(); f.NoOptDefVal != "" && parent.Lookup(f.Name) == nil {
			hidden := *f
			hidden.Hidden = true
			parent.AddFlag(&hidden)
		}
	})
}

// describe returns a copy of a broker flag with the description and visibility for this command.
func (s sharedFlags) describe(f pflag.Flag) *pflag.Flag {
	if s.usage != nil {
		usage, matters := s.usage[f.Name]
		f.Usage, f.Hidden = usage, f.Hidden || !matters
		if matters {
			setFlagGroup(&f, s.title)
		}
		if usage == restoredNodeUsage {
			f.Annotations[defaultInUsageAnnotation] = nil
		}
	}
	return &f
}
