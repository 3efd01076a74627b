package config

import (
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// ownSetting is one of kbroker's own settings, as opposed to a Kafka property. It can be given as the flag --name, as
// KBROKER_NAME in the environment, or as name in a YAML file.
type ownSetting struct {
	name     string
	argument string // the placeholder in the help
	fallback string // the default value; empty if the default is computed
	// repeatable is set if the setting may be given more than once.
	repeatable bool
	// separator is the delimiter between the values of a repeatable setting in an environment variable.
	separator string
	doc       string
	hidden    bool // not accepted in YAML files, and not shown by "kbroker config"
	secret    bool // the value is never shown
	boolean   bool // the flag needs no argument
}

// The names of kbroker's own settings.
const (
	ownListen       = "listen"
	ownAdvertise    = "advertise"
	ownDataDir      = "data-dir"
	ownHTTP         = "http"
	ownControl      = "control"
	ownProfile      = "profile"
	ownConfig       = "config"
	ownNodeID       = "node-id"
	ownTopic        = "topic"
	ownSetup        = "setup"
	ownSet          = "set"
	ownOverride     = "override"
	ownMemoryBudget = "memory-budget"
	ownDiskBudget   = "disk-budget"
	ownDiskSoft     = "disk-budget-soft"
	ownLogLevel     = "log-level"
	ownLogFormat    = "log-format"
	ownDurability   = "durability"
	ownAdopt        = "adopt"
	ownRestore      = "restore"
	ownReadyText    = "ready-text"
)

// settingGroups lists kbroker's own settings in groups, in the order in which the help text shows them.
var settingGroups = []struct {
	title    string
	settings []ownSetting
}{
	{"Configuration", configurationSettings},
	{"Listeners", listenerSettings},
	{"Storage", slices.Concat(storageSettings, tieredStorageSettings)},
	{"Security", slices.Concat(userSettings, tlsSettings)},
	{"Cluster", slices.Concat(nodeSettings, clusterSettings)},
	{"HTTP and console", slices.Concat(httpListenerSettings, httpSettings, consoleSettings)},
	{"Schema registry", registrySettings},
	{"Migration from Kafka", slices.Concat(adoptSettings, followSettings)},
	{"Testing", slices.Concat(testingSettings, kafkaVersionSettings)},
	{"Logging", loggingSettings},
}

// ownSettings lists all of kbroker's own settings.
var ownSettings = func() (all []ownSetting) {
	for _, g := range settingGroups {
		all = append(all, g.settings...)
	}
	return all
}()

// FlagGroup is a group of related flags in the help text.
type FlagGroup struct {
	Title string
	Flags []string
}

// FlagGroups returns the names of the flags that AddFlags defines, grouped and ordered as in the help text.
func FlagGroups() []FlagGroup {
	groups := make([]FlagGroup, len(settingGroups))
	for i, g := range settingGroups {
		groups[i].Title = g.title
		for _, o := range g.settings {
			groups[i].Flags = append(groups[i].Flags, o.name)
		}
	}
	return groups
}

var configurationSettings = []ownSetting{
	{name: ownConfig, argument: "FILE", hidden: true,
		doc: "Configuration file: either a Kafka server.properties file or a YAML file. In YAML, the keys are flag names, " +
			"and Kafka properties go under the key \"kafka\"."},
	{name: ownProfile, argument: "dev|production", fallback: "dev",
		doc: "Configuration profile, which selects a set of defaults. In the production profile, writes are synced to " +
			"disk, topics aren't created automatically, and the HTTP control API for tests (--control) is disabled."},
	{name: ownSet, argument: "PROPERTY=VALUE", repeatable: true, separator: ";", hidden: true,
		doc: "Set a Kafka broker property. Repeatable. In KBROKER_SET, separate the properties with semicolons."},
	{name: ownOverride, argument: "PROPERTY=VALUE", repeatable: true, separator: ";", hidden: true,
		doc: "Like --set, but an unknown property is ignored with a warning, as with kafka-server-start."},
	{name: ownTopic, argument: "NAME[:PARTITIONS]", repeatable: true, separator: ",",
		doc: "Create this topic at startup if it doesn't exist. To also set the replication factor and the cleanup policy, " +
			"use NAME:PARTITIONS:REPLICAS:POLICY, such as orders:3:1:compact. Repeatable. The environment " +
			"variable " + createTopics + " is accepted as an alternative to this flag."},
	{name: ownSetup, argument: "FILE",
		doc: "YAML or JSON file that declares topics with their records, schemas and ACLs. Those that don't exist are " +
			"created before the broker is ready. Nothing is changed or deleted."},
}

var listenerSettings = []ownSetting{
	{name: ownListen, argument: "HOST:PORT", fallback: "localhost:9092", repeatable: true, separator: ",",
		doc: "Address to listen on for Kafka clients. localhost means IPv4 and IPv6 loopback, and an empty host means " +
			"all interfaces. Use NAME://HOST:PORT for a named listener. Repeatable."},
	{name: ownAdvertise, argument: "auto|HOST:PORT", fallback: "auto",
		doc: "Address to advertise to clients. With auto, each client gets the address that it connected to."},
}

var storageSettings = []ownSetting{
	{name: ownDataDir, argument: "PATH[,PATH]...|memory:", fallback: "./kbroker-data",
		doc: "Data directory, or a comma-separated list with one directory per disk. Use \"memory:\" to keep all data in " +
			"memory."},
	{name: ownDurability, argument: "os|fsync",
		doc: "Controls when writes are acknowledged. With os, a write is acknowledged once it is in the page cache. With " +
			"fsync, it must first be synced to disk. The default is os in the dev profile and fsync in production."},
	{name: ownDiskBudget, argument: "SIZE",
		doc: "Maximum size of all logs on disk, such as 500GiB or 1.5TiB. When the limit is reached, produce requests fail " +
			"with KAFKA_STORAGE_ERROR. Unlimited by default."},
	{name: ownDiskSoft, argument: "PERCENT",
		doc: "When disk usage exceeds this percentage of --disk-budget, delete the oldest segments of topics that have no " +
			"topic-level retention config, even if they haven't expired. By default, and with 100, no unexpired records " +
			"are deleted."},
	scrubRateSetting,
	{name: ownMemoryBudget, argument: "SIZE",
		doc: "Memory limit for in-flight requests, such as 512MiB or 1.5GiB. On an in-memory broker, it also covers the " +
			"stored records. The default is half of the container's or machine's memory."},
}

var nodeSettings = []ownSetting{
	{name: ownNodeID, argument: "N", fallback: "1",
		doc: "Node ID of this broker. The default is 1 for a standalone broker. In a cluster, an unused ID is " +
			"assigned automatically."},
}

var httpListenerSettings = []ownSetting{
	{name: ownHTTP, argument: "HOST:PORT|off", fallback: "127.0.0.1:9644",
		doc: "Address to listen on for health checks, metrics, the console and the HTTP APIs."},
}

var adoptSettings = []ownSetting{
	{name: ownAdopt, argument: "BOOL", fallback: "false", boolean: true,
		doc: "If --data-dir belongs to a stopped Kafka broker, import its topics in place before starting. Kafka's " +
			"files are moved, unmodified, to the subdirectory kafka-data, so that you can roll back."},
}

var testingSettings = []ownSetting{
	{name: ownControl, argument: "on|off",
		doc: "Enable the HTTP control API, which tests use to reset the broker, inject faults and advance its clock. The " +
			"default is on in the dev profile and off in production. It is also off by default if authentication or ACLs " +
			"are configured without --user or --user-file."},
	{name: ownRestore, argument: "FILE",
		doc: "If the broker has no data, load this snapshot file at startup. A snapshot is a copy of a test broker's whole " +
			"state. Create one with PUT /v1/snapshots/NAME in the control API, and download it with a GET of the same path. " +
			"To restore a backup, use 'kbroker restore' instead."},
}

var loggingSettings = []ownSetting{
	{name: ownLogLevel, argument: "debug|info|warn|error", fallback: "info", doc: "Log level."},
	{name: ownLogFormat, argument: "text|json", fallback: "text", doc: "Log format."},
	{name: ownReadyText, argument: "TEXT",
		doc: "Print this line to standard output when the broker is ready, regardless of the log level. {listen} and " +
			"{registry} are replaced with the listener addresses and the schema registry URL. The text {startup-lines} " +
			"prints the startup lines of Kafka and Redpanda that tools wait for; kbroker's container images set it."},
}

// ownValue is the value of one of kbroker's own settings, and its source.
type ownValue struct {
	values []string
	origin Origin
	// hadScheme is set if an address was given as a URL with http://.
	hadScheme bool
}

func (v ownValue) joined() string { return strings.Join(v.values, ",") }

// Environment returns the name of the environment variable for a flag.
func Environment(flag string) string {
	return "KBROKER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// problem returns an error about one of kbroker's own settings.
func (v ownValue) problem(name, format string, args ...any) error {
	where := v.origin.place()
	if v.origin.Kind == FromFile || v.origin.Kind == FromDefault {
		where += ": " + name
	}
	return fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...))
}

// oneOf checks that a setting has one of the allowed values. It ignores case.
func (b *builder) oneOf(name string, allowed ...string) (string, error) {
	v := b.own[name]
	if s := matchCase(v.joined(), allowed); slices.Contains(allowed, s) {
		v.values = []string{s}
		b.own[name] = v
		return s, nil
	}
	return "", v.problem(name, "invalid value %q: must be one of %s", v.joined(), strings.Join(allowed, ", "))
}

// httpAddress parses --http. It returns "" if HTTP is off.
func (b *builder) httpAddress() (string, error) {
	v := b.own[ownHTTP]
	address := withoutScheme(v.joined())
	v.hadScheme = strings.HasPrefix(v.joined(), "http://")
	off := strings.EqualFold(address, "off") || strings.EqualFold(normalizeBool(address), "false")
	if off {
		address = "off"
	} else if err := checkAddress(address); err != nil {
		return "", v.problem(ownHTTP, "%v (use off to disable HTTP)", err)
	}
	v.values = []string{address}
	b.own[ownHTTP] = v
	if off {
		return "", nil
	}
	return address, nil
}

// control reports whether the control API is enabled.
func (b *builder) control(p Profile) (bool, error) {
	v, given := b.own[ownControl]
	if !given {
		v = ownValue{values: []string{"off"}, origin: Origin{Kind: FromProfile, Name: string(p)}}
		if p == ProfileDev {
			v.values[0] = "on"
		}
	} else if t := normalizeBool(v.joined()); t == "true" || t == "false" { // YAML's on and off are parsed as booleans
		v.values = []string{map[string]string{"true": "on", "false": "off"}[t]}
	}
	b.own[ownControl] = v
	choice, err := b.oneOf(ownControl, "on", "off")
	return choice == "on", err
}

// checkAddress checks HOST:PORT.
func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	switch {
	case isNumber(address):
		return fmt.Errorf("%q is not HOST:PORT; did you mean localhost:%s, or :%s for all interfaces?", address, address,
			address)
	case err != nil:
		return fmt.Errorf("%q is not HOST:PORT", address)
	}
	if strings.ContainsAny(host, " /@") {
		return fmt.Errorf("%q is not HOST:PORT", address)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return fmt.Errorf("invalid port in %q: must be a number from 0 to 65535", address)
	}
	return nil
}

func (b *builder) level() (slog.Level, error) {
	name, err := b.oneOf(ownLogLevel, "debug", "info", "warn", "error")
	if err != nil {
		return 0, err
	}
	var l slog.Level
	return l, l.UnmarshalText([]byte(name))
}

// isName reports whether s consists of 1 to maxLen characters, each of which is an ASCII letter, a digit, or listed in
// the others argument. It doesn't use a regular expression, because one with a large repeat count would be slow to
// compile at every startup.
func isName(s string, maxLen int, others string) bool {
	return s != "" && len(s) <= maxLen && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(others, r)
	})
}

var sizePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)^([0-9]+)(?:\.([0-9]{1,9}))?\s*(?:([kmgt])i?)?b?$`)
})

// minMemoryBudget is the smallest memory budget that a broker can work with, in bytes.
const minMemoryBudget = 16 << 20

// parseSize parses sizes such as 512MiB, 1.5g or a number of bytes. All units are powers of 1024, even GB.
func parseSize(s string) (int64, error) {
	m := sizePattern().FindStringSubmatch(normalizeInteger(strings.TrimSpace(s)))
	var whole, fraction, unit string
	if m != nil {
		whole, fraction, unit = m[1], m[2], m[3]
	}
	fractionOfByte := fraction != "" && unit == ""
	if m == nil || fractionOfByte {
		return 0, fmt.Errorf("%q is not a size: use bytes, or a number with KiB, MiB, GiB or TiB, such as 1.5GiB", s)
	}

	shift := map[string]int{"": 0, "k": 10, "m": 20, "g": 30, "t": 40}[strings.ToLower(unit)]
	n, err := strconv.ParseInt(whole, 10, 64)
	if err != nil || n > (1<<62)>>shift {
		return 0, fmt.Errorf("the size %q is too large", s)
	}
	part, _ := strconv.ParseFloat("0."+fraction, 64)
	return n<<shift + int64(part*float64(int64(1)<<shift)), nil
}

func (v ownValue) memoryBudget() (int64, error) {
	n, err := parseSize(v.joined())
	if err != nil {
		return 0, v.problem(ownMemoryBudget, "%v", err)
	}
	if n < minMemoryBudget {
		return 0, v.problem(ownMemoryBudget, "%s is too small: must be at least %d MiB", v.joined(), minMemoryBudget>>20)
	}
	return n, nil
}

// defaultDiskSoftPercent is the percentage of the disk budget above which space is freed without --disk-budget-soft.
const defaultDiskSoftPercent = 85

// minDiskBudget is the smallest allowed disk budget, in bytes. Part of the budget is reserved for internal topics, and
// a smaller budget would leave no space for other records.
const minDiskBudget = 16 << 20

func (v ownValue) diskBudget() (int64, error) {
	n, err := parseSize(v.joined())
	if err != nil {
		return 0, v.problem(ownDiskBudget, "%v", err)
	}
	if n < minDiskBudget {
		return 0, v.problem(ownDiskBudget, "%s is too small: must be at least %d MiB", v.joined(), minDiskBudget>>20)
	}
	return n, nil
}

func (v ownValue) percent(name string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(v.joined()), "%")))
	if err != nil || n < 1 || n > 100 {
		return 0, v.problem(name, "invalid percentage %q: must be from 1 to 100", v.joined())
	}
	return n, nil
}
