package native

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// otherNames are our flags by the names that Kafka's tools have for them.
var otherNames = map[string]string{"bootstrap-server": "broker", "bootstrap-servers": "broker", "brokers": "broker",
	"broker-list": "broker", "command-config": "client-config", "consumer.config": "client-config",
	"producer.config": "client-config", "replication-factor": "replicas", "config": "set", "max-messages": "count",
	"schema-registry-url": "registry-url", "offset": "from", "to-offset": "to"}

// shorthands are Kafka's flags that stand for one of ours with a value. %s is where their own value goes; without it
// they are switches.
var shorthands = []struct{ command, name, ours, value string }{
	{"consume", "from-beginning", "from", "start"}, {"consume", "timeout-ms", "timeout", "%sms"},
	{"move", "to-earliest", "to", "start"}, {"move", "to-latest", "to", "end"},
}

// understandKafka lets a command and those below it take the flags of Kafka's tools that mean the same as one of its
// own flags or arguments. Help and Tab don't offer them.
func understandKafka(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		understandKafka(c)
	}
	flags := cmd.Flags()
	for _, s := range shorthands {
		if s.command == cmd.Name() {
			f := flags.VarPF(shorthand{flags, s.ours, s.value}, s.name, "", "")
			if f.Hidden = true; !strings.Contains(s.value, "%s") {
				f.NoOptDefVal = "true"
			}
		}
	}
	argumentsAsFlags(cmd)
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if ours, known := otherNames[name]; known && flags.Lookup(ours) != nil {
			name = ours
		}
		return pflag.NormalizedName(name)
	})
}

// shorthand is a flag that sets another.
type shorthand struct {
	flags       *pflag.FlagSet
	ours, value string
}

func (s shorthand) String() string { return "" }
func (s shorthand) Type() string   { return "string" }

func (s shorthand) Set(given string) error {
	if !strings.Contains(s.value, "%s") && given != "true" {
		return fmt.Errorf("it takes no value (allowed: --%s)", s.ours)
	}
	if s.flags.Changed(s.ours) {
		return fmt.Errorf("--%s is given already", s.ours)
	}
	return s.flags.Set(s.ours, strings.ReplaceAll(s.value, "%s", given))
}

// argumentsAsFlags lets a command whose first arguments are a GROUP and a TOPIC take them as --group and --topic, too.
func argumentsAsFlags(cmd *cobra.Command) {
	var named []*[]string // by their place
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
		for place, values := range named {
			args = slices.Insert(slices.Clone(args), min(place, len(args)), *values...)
		}
		return args
	}
	accepts, run := cmd.Args, cmd.RunE
	cmd.Args = func(c *cobra.Command, args []string) error {
		// Behind the first, a second name would be taken for a value or a topic.
		if len(*named[0]) > 1 && !strings.HasSuffix(strings.Fields(c.Use)[1], "...") {
			return cobra.ExactArgs(1)(c, *named[0])
		}
		return accepts(c, all(args))
	}
	cmd.RunE = func(c *cobra.Command, args []string) error { return run(c, all(args)) }
}
