package config

import (
	_ "embed" // for referencePage
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// referencePage is the template of the reference page. Reference fills in its {placeholders}.
//
//go:embed reference.md
var referencePage string

// Reference returns the reference page of all settings, docs/reference/configuration.md.
func Reference() string {
	ignored := 0
	for _, s := range referenceScopes {
		ignored += len(keysWithoutEffect(s.scope))
	}
	return strings.NewReplacer("{program}\n", flagTables(), "{kafka}\n", keyTables(keysWithEffect), "{own}\n", ownTables(),
		"{ignored}\n", ignoredTables(), "{count}", strconv.Itoa(ignored),
		"{dev}", profileText(ProfileDev), "{production}", profileText(ProfileProduction)).Replace(referencePage)
}

func keysWithEffect(scope Scope) []*Key {
	return slices.DeleteFunc(Keys(scope), func(k *Key) bool { return !k.Effect })
}

func keysWithoutEffect(scope Scope) []*Key {
	return slices.DeleteFunc(Keys(scope), func(k *Key) bool { return k.Effect })
}

// flagTables returns a table for each group of flags.
func flagTables() string {
	var b strings.Builder
	for _, g := range settingGroups {
		fmt.Fprintf(&b, "\n### %s\n\n| Flag | Environment variable | Default | Description |\n|---|---|---|---|\n", g.title)
		for _, o := range g.settings {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", code("--"+o.name+" "+o.argument), code(Environment(o.name)),
				code(o.fallback), cell(o.doc))
		}
	}
	return b.String()
}

// ownTables returns the section of the properties that Kafka doesn't have, if there are any.
func ownTables() string {
	tables := keyTables(OwnKeys)
	if tables == "" {
		return ""
	}
	return "\n## Properties that Kafka doesn't have\n\n" +
		"These are set in the same way as Kafka's. DescribeConfigs returns them only if they are set.\n" + tables
}

// referenceScopes are the sections of the reference page. last is the title of the last column.
var referenceScopes = []struct {
	scope             Scope
	title, text, last string
}{
	{Topic, "Topics", "If a topic doesn't set a property, it inherits the broker property in the last column. If that " +
		"isn't set either, the default applies.",
		"Broker property"},
	{Broker, "Brokers",
		"The last column is the update mode: cluster-wide, per-broker, or read-only if a change needs a restart. A dynamic\n" +
			"change applies immediately, unless that column says otherwise.",
		"Update mode"},
	{Group, "Groups", "If a group doesn't set a property, it inherits the broker property in the last column. If that " +
		"isn't set either, the default applies.",
		"Broker property"},
	{ClientMetrics, "Client metrics subscriptions", "", ""},
}

// keyTables returns a table for each scope that has keys.
func keyTables(keysOf func(Scope) []*Key) string {
	var b strings.Builder
	for _, s := range referenceScopes {
		keys := keysOf(s.scope)
		if len(keys) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n### %s\n\n", s.title)
		if s.text != "" {
			b.WriteString(s.text + "\n\n")
		}
		if s.scope == Broker {
			fmt.Fprintf(&b, "| Name | Description | Type | Default | Valid values | %s |\n|---|---|---|---|---|---|\n", s.last)
			for _, k := range keys {
				fmt.Fprintf(&b, "%s %s |\n", k.referenceRow(), k.updateModeText())
			}
			continue
		}

		fmt.Fprintf(&b, "| Name | Description | Type | Default | Valid values | Applies | %s |\n", s.last)
		b.WriteString("|---|---|---|---|---|---|---|\n")
		for _, k := range keys {
			synonyms := strings.ReplaceAll(code(strings.Join(k.Synonyms, ",")), ",", "`, `")
			fmt.Fprintf(&b, "%s %s | %s |\n", k.referenceRow(), k.applies(), synonyms)
		}
	}
	return b.String()
}

// ignoredTables returns, for each scope, a table of the keys that have no effect. Scopes without such keys are omitted.
func ignoredTables() string {
	var b strings.Builder
	for _, s := range referenceScopes {
		for i, k := range keysWithoutEffect(s.scope) {
			if i == 0 {
				fmt.Fprintf(&b, "\n### %s, without effect\n\n", s.title)
				b.WriteString("| Name | Type | Default | Valid values |\n|---|---|---|---|\n")
			}
			b.WriteString(k.referenceRow() + "\n")
		}
	}
	return b.String()
}

// referenceRow returns the table cells that every key has. Only a key with an effect is described.
func (k *Key) referenceRow() string {
	defaultValue := "null"
	if k.HasDefault {
		defaultValue = code(k.Default)
	}
	cells := []string{code(k.Name)}
	if k.Effect || k.Own {
		cells = append(cells, k.referenceText())
	}
	cells = append(cells, strings.ToLower(k.Type.String()), defaultValue, code(k.Valid))
	return "| " + strings.Join(cells, " | ") + " |"
}

// referenceText returns the key's description, or names the topic key whose description it would repeat.
func (k *Key) referenceText() string {
	if before, after, isDefault := strings.Cut(k.Doc, " (default for topics)"); isDefault {
		for _, topicKey := range Keys(Topic) {
			if slices.Contains(topicKey.Synonyms, k.Name) && topicKey.Doc == before+after {
				return "Default of the topic config " + code(topicKey.Name) + "."
			}
		}
	}
	return cell(k.Doc)
}

// updateModeText returns a broker key's update mode, and says so if a dynamic change waits for a restart.
func (k *Key) updateModeText() string {
	if k.AtStart && k.UpdateMode != ReadOnly {
		return k.UpdateMode.String() + ", at startup"
	}
	return k.UpdateMode.String()
}

// applies returns when a new value of the key takes effect.
func (k *Key) applies() string {
	if k.AtStart || (k.Scope == Broker && k.UpdateMode == ReadOnly) {
		return "at startup"
	}
	return "immediately"
}

func profileText(p Profile) string {
	durability := DurabilityOS
	if p == ProfileProduction {
		durability = DurabilityFsync
	}
	parts := []string{code("--durability=" + string(durability))}
	for _, s := range profileSettings(p) {
		parts = append(parts, code(s.Name+"="+s.Value))
	}
	return strings.Join(parts, ", ")
}

func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + cell(s) + "`"
}

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
