package native

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// kafkaFlagNames maps the flag names of Kafka's tools to the equivalent kbroker flags.
var kafkaFlagNames = map[string]string{"bootstrap-server": "broker", "bootstrap-servers": "broker", "brokers": "broker",
	"broker-list": "broker", "command-config": "client-config", "consumer.config": "client-config",
	"producer.config": "client-config", "replication-factor": "replicas", "config": "set", "max-messages": "count",
	"schema-registry-url": "registry-url", "offset": "from", "to-offset": "to"}

// shorthands lists the flags of Kafka's tools that translate to a kbroker flag with a value. For example,
// --from-beginning becomes --from start. In the value, %s stands for the argument of the Kafka flag. Without %s, the
// Kafka flag takes no argument.
var shorthands = []struct{ command, name, ours, value string }{
	{"consume", "from-beginning", "from", "start"}, {"consume", "timeout-ms", "timeout", "%sms"},
	{"reset-offsets", "to-earliest", "to", "start"}, {"reset-offsets", "to-latest", "to", "end"},
}

// acceptKafkaFlags makes a command and its subcommands also accept the equivalent flags of Kafka's tools, such as
// --bootstrap-server for --broker. These aliases are hidden from help and completion.
func acceptKafkaFlags(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		acceptKafkaFlags(c)
	}
	flags := cmd.Flags()
	for _, s := range shorthands {
		if s.command == cmd.Name() {
			f := flags.VarPF(shorthand{flags, s.ours, s.value}, s.name, "", "")
			f.Hidden = true
			if !strings.Contains(s.value, "%s") {
				f.NoOptDefVal = "true"
			}
		}
	}
	argumentsAsFlags(cmd)
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if ours, known := kafkaFlagNames[name]; known && flags.Lookup(ours) != nil && !flags.Lookup(ours).Hidden {
			name = ours
		}
		return pflag.NormalizedName(name)
	})
}

// shorthand is a flag that sets another flag.
type shorthand struct {
	flags       *pflag.FlagSet
	ours, value string
}

func (s shorthand) String() string { return "" }
func (s shorthand) Type() string   { return "string" }

func (s shorthand) Set(given string) error {
	if !strings.Contains(s.value, "%s") && given != "true" {
		return fmt.Errorf("the flag takes no value; use --%s instead", s.ours)
	}
	if s.flags.Changed(s.ours) {
		return fmt.Errorf("this flag conflicts with --%s", s.ours)
	}
	return s.flags.Set(s.ours, strings.ReplaceAll(s.value, "%s", given))
}

// argumentsAsFlags makes a command also accept its leading GROUP and TOPIC arguments as the flags --group and --topic.
func argumentsAsFlags(cmd *cobra.Command) {
	var named []*[]string // the flags' values, by argument position
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if word = strings.TrimSuffix(word, "..."); word != "GROUP" && word != "TOPIC" {
			break
		}
		named = append(named, cmd.Flags().StringArray(strings.ToLower(word), nil, ""))
		cmd.Flags().Lookup(strings.ToLower(word)).Hidden = true
	}
	if len(named) == 0 {
		return
	}
	all := func(args []string) []string {
		for position, values := range named {
			args = slices.Insert(slices.Clone(args), min(position, len(args)), *values...)
		}
		return args
	}
	accepts, run := cmd.Args, cmd.RunE
	cmd.Args = func(c *cobra.Command, args []string) error {
		// Reject a repeated --group or --topic if the command takes only one such name. Otherwise the second name would be
		// mistaken for the command's next argument.
		if len(*named[0]) > 1 && !strings.HasSuffix(strings.Fields(c.Use)[1], "...") {
			return cobra.ExactArgs(1)(c, *named[0])
		}
		return accepts(c, all(args))
	}
	cmd.RunE = func(c *cobra.Command, args []string) error { return run(c, all(args)) }
}
