package config

import (
	_ "embed" // for referencePage
	"fmt"
	"strings"
)

// referencePage is the reference page's text. {program}, {kafka} and {own} stand for the tables, {dev} and {production}
// for what the profiles set.
//
//go:embed reference.md
var referencePage string

// Reference returns the reference page of all settings, docs/reference/configuration.md.
func Reference() string {
	return strings.NewReplacer("{program}\n", programTable(), "{kafka}\n", keyTables(Keys), "{own}\n", ownTables(),
		"{dev}", profileText(ProfileDev), "{production}", profileText(ProfileProduction)).Replace(referencePage)
}

func programTable() string {
	var b strings.Builder
	for _, o := range ownSettings {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", code("--"+o.name+" "+o.argument), code(Environment(o.name)),
			code(o.fallback), cell(o.doc))
	}
	return b.String()
}

// ownTables returns the section of the settings that Kafka doesn't have, if there are any.
func ownTables() string {
	tables := keyTables(OwnKeys)
	if tables == "" {
		return ""
	}
	return "\n## Settings that Kafka doesn't have\n\n" +
		"They are set like Kafka's. Clients see them only where they are set.\n" + tables
}

// keyTables returns a table for each scope that has keys.
func keyTables(keysOf func(Scope) []*Key) string {
	var b strings.Builder
	sections := []struct {
		title, text string
		scope       Scope
	}{
		{"Topics", "A topic that doesn't set one takes the broker's setting in the last column, or the default.", Topic},
		{"Brokers",
			"The last column says whether a running broker's setting can be changed: for the whole cluster, for each broker,\n" +
				"or not at all (read-only).\n\n" +
				"`max.connections` and `max.connection.creation.rate` can also be set for a single listener, in addition to the\n" +
				"limits of all listeners: `listener.name.LISTENER.max.connections`, with the listener's name in lower case.",
			Broker},
		{"Groups", "A group that doesn't set one takes the broker's setting in the last column, or the default.", Group},
		{"Client metrics subscriptions", "", ClientMetrics},
	}
	for _, s := range sections {
		keys := keysOf(s.scope)
		if len(keys) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n### %s\n\n", s.title)
		if s.text != "" {
			b.WriteString(s.text + "\n\n")
		}
		last := map[Scope]string{Topic: "broker's setting", Group: "broker's setting", Broker: "change"}[s.scope]
		fmt.Fprintf(&b, "| effect | name | | type | default | allowed | %s |\n|---|---|---|---|---|---|---|\n", last)
		for _, k := range keys {
			fallback := "null"
			if k.HasDefault {
				fallback = code(k.Default)
			}
			end := ""
			switch s.scope {
			case Broker:
				end = k.UpdateMode.String()
			case Topic, Group:
				for i, name := range k.Synonyms {
					if i > 0 {
						end += ", "
					}
					end += code(name)
				}
			case ClientMetrics:
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %s |\n", k.effect(), code(k.Name), cell(k.Doc),
				strings.ToLower(k.Type.String()), fallback, code(k.Valid), end)
		}
	}
	return b.String()
}

// effect says when a change of the setting takes effect; empty if it has none.
func (k *Key) effect() string {
	switch {
	case !k.Effect:
		return ""
	case k.AtStart || k.Scope == Broker && k.UpdateMode == ReadOnly:
		return "start"
	default:
		return "at once"
	}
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
