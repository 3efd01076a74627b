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

// ownSetting is one of the program's own settings. It can be given as flag --name, as KBROKER_NAME in the environment,
// or as name in a YAML file.
type ownSetting struct {
	name     string
	argument string // its name in the usage text
	fallback string // the default; empty if it depends on something else
	// repeatable says that the setting may be given more than once.
	repeatable bool
	// separator separates several values in the environment.
	separator string
	doc       string
	hidden    bool // not a setting of the broker itself
	secret    bool // never shown
	boolean   bool // needs no argument
}

// The names of the program's own settings.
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

// ownSettings lists the program's own settings in the order of the usage text, those for clusters last.
var ownSettings = slices.Concat([]ownSetting{
	{name: ownListen, argument: "HOST:PORT", fallback: "localhost:9092", repeatable: true, separator: ",",
		doc: "Where clients connect; localhost is both loopback families, an empty host all interfaces. Repeatable. " +
			"NAME://HOST:PORT names a listener."},
	{name: ownAdvertise, argument: "auto|HOST:PORT", fallback: "auto",
		doc: "What clients are told to connect to; auto is the address at which they came in."},
	{name: ownDataDir, argument: "PATH[,PATH]...|memory:", fallback: "./kbroker-data",
		doc: "Where the data is kept: a directory, or several on disks of their own; memory: keeps nothing on disk."},
	{name: ownAdopt, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Where --data-dir is a stopped Kafka's, takes its topics over first, in place; Kafka's files stay beside them."},
	{name: ownRestore, argument: "FILE",
		doc: "A snapshot (GET /v1/snapshots/NAME) that a broker without data starts from. Data that exist stay as they are."},
	{name: ownHTTP, argument: "HOST:PORT|off", fallback: "127.0.0.1:9644",
		doc: "Where health, readiness and metrics are served."},
	{name: ownControl, argument: "on|off",
		doc: "Whether tests may steer the broker by HTTP: reset it, make it fail, move its time. By default on in dev, and " +
			"off in production and where clients need logins or rights that aren't those of --user."},
	{name: ownProfile, argument: "dev|production", fallback: "dev", doc: "Which defaults hold."},
	{name: ownConfig, argument: "FILE",
		doc:    "A YAML file with the names of these flags and a map kafka of Kafka's properties, or a server.properties.",
		hidden: true},
	{name: ownNodeID, argument: "N", fallback: "1",
		doc: "The broker's number in the cluster; where none is given a cluster gives one."},
	{name: ownTopic, argument: "NAME[:PARTITIONS]", repeatable: true, separator: ",",
		doc: "A topic that is made before the broker is ready. Repeatable. NAME:PARTITIONS:REPLICAS:compact names more. The " +
			"variable " + createTopics + " means the same."},
	{name: ownSet, argument: "PROPERTY=VALUE", repeatable: true, separator: ";",
		doc: "One of Kafka's broker properties. Repeatable; in the environment divided by semicolons.", hidden: true},
	{name: ownOverride, argument: "PROPERTY=VALUE", repeatable: true, separator: ";", hidden: true,
		doc: "The same as kafka-server-start takes it: a property that Kafka doesn't know is ignored with a warning."},
	{name: ownMemoryBudget, argument: "SIZE",
		doc: "Most memory for requests, and for records with memory:, as 512MiB, 1.5GiB or in bytes; by default half of " +
			"what the container or machine has."},
	{name: ownDiskBudget, argument: "SIZE",
		doc: "Most bytes of logs on disk, as 500GiB, 1.5TiB or in bytes; at the budget clients' records get " +
			"KAFKA_STORAGE_ERROR. By default there is none."},
	{name: ownDiskSoft, argument: "PERCENT", fallback: "85",
		doc: "Share of --disk-budget beyond which the oldest records go early that no setting of their topic claims; 100 " +
			"for never."},
	{name: ownDurability, argument: "os|fsync",
		doc: "When a record counts as written: when the operating system has it (default in dev) or when it is synced to " +
			"disk (default in production)."},
	{name: ownLogLevel, argument: "debug|info|warn|error", fallback: "info", doc: "What is logged."},
	{name: ownLogFormat, argument: "text|json", fallback: "text", doc: "How it is logged."},
	{name: ownReadyText, argument: "TEXT",
		doc: "A line for standard output when the broker is ready, whatever is logged, for programs that wait for it. " +
			"{listen} and {registry} in it stand for the broker's addresses and the schema registry's URL."},
}, kafkaVersionSettings, httpSettings, followSettings, consoleSettings, registrySettings, tlsSettings, userSettings, clusterSettings)

// ownValue is the value of one of the program's own settings, and its source.
type ownValue struct {
	values []string
	origin Origin
}

func (v ownValue) joined() string { return strings.Join(v.values, ",") }

// Environment returns the name of the environment variable for a flag.
func Environment(flag string) string {
	return "KBROKER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// problem returns an error about one of the program's own settings.
func (v ownValue) problem(name, format string, args ...any) error {
	where := v.origin.place()
	if v.origin.Kind == FromFile || v.origin.Kind == FromDefault {
		where += ": " + name
	}
	return fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...))
}

// oneOf checks that a setting has one of the allowed values. Upper and lower case don't matter.
func (b *builder) oneOf(name string, allowed ...string) (string, error) {
	v := b.own[name]
	if s := spelled(v.joined(), allowed); slices.Contains(allowed, s) {
		v.values = []string{s}
		b.own[name] = v
		return s, nil
	}
	return "", v.problem(name, "%q is not allowed (allowed: %s)", v.joined(), strings.Join(allowed, ", "))
}

// httpAddress reads the address for HTTP; empty means off.
func (b *builder) httpAddress() (string, error) {
	v := b.own[ownHTTP]
	address := strings.TrimSuffix(strings.TrimPrefix(v.joined(), "http://"), "/")
	off := strings.EqualFold(address, "off") || strings.EqualFold(truth(address), "false")
	if off {
		address = "off"
	} else if err := checkAddress(address); err != nil {
		return "", v.problem(ownHTTP, "%v (allowed: HOST:PORT or off)", err)
	}
	v.values = []string{address}
	b.own[ownHTTP] = v
	if off {
		return "", nil
	}
	return address, nil
}

// control says whether the control API is served.
func (b *builder) control(p Profile) (bool, error) {
	v, given := b.own[ownControl]
	if !given {
		v = ownValue{values: []string{"off"}, origin: Origin{Kind: FromProfile, Name: string(p)}}
		if p == ProfileDev {
			v.values[0] = "on"
		}
	} else if t := truth(v.joined()); t == "true" || t == "false" { // a YAML file's on and off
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
		return fmt.Errorf("the port of %q is not a number from 0 to 65535", address)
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

// isName says whether s consists of 1 to most ASCII letters, digits and other characters that are allowed. A regular
// expression would have a copy for each of most characters, and take a part of each command's time.
func isName(s string, most int, others string) bool {
	return s != "" && len(s) <= most && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(others, r)
	})
}

var sizePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)^([0-9]+)(?:\.([0-9]{1,9}))?\s*(?:([kmgt])i?)?b?$`)
})

// minMemoryBudget is the smallest memory budget that a broker can work with, in bytes.
const minMemoryBudget = 16 << 20

// parseSize reads sizes such as 512MiB, 1.5g or a number of bytes. All units are powers of 1024, even GB.
func parseSize(s string) (int64, error) {
	m := sizePattern().FindStringSubmatch(wholeNumber(strings.TrimSpace(s)))
	if m == nil || m[2] != "" && m[3] == "" {
		return 0, fmt.Errorf("%q is not a size (allowed: bytes, or a number with KiB, MiB, GiB or TiB, such as 1.5GiB)", s)
	}
	shift := map[string]int{"": 0, "k": 10, "m": 20, "g": 30, "t": 40}[strings.ToLower(m[3])]
	n, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil || n > (1<<62)>>shift {
		return 0, fmt.Errorf("%q is too large", s)
	}
	part, _ := strconv.ParseFloat("0."+m[2], 64)
	return n<<shift + int64(part*float64(int64(1)<<shift)), nil
}

func (v ownValue) memoryBudget() (int64, error) {
	n, err := parseSize(v.joined())
	if err != nil {
		return 0, v.problem(ownMemoryBudget, "%v", err)
	}
	if n < minMemoryBudget {
		return 0, v.problem(ownMemoryBudget, "%s is too little (allowed: %d MiB or more)", v.joined(), minMemoryBudget>>20)
	}
	return n, nil
}

// minDiskBudget is the smallest disk budget, in bytes, that leaves room for records next to the reserve for internal
// topics.
const minDiskBudget = 16 << 20

func (v ownValue) diskBudget() (int64, error) {
	n, err := parseSize(v.joined())
	if err != nil {
		return 0, v.problem(ownDiskBudget, "%v", err)
	}
	if n < minDiskBudget {
		return 0, v.problem(ownDiskBudget, "%s is too little (allowed: %d MiB or more)", v.joined(), minDiskBudget>>20)
	}
	return n, nil
}

func (v ownValue) percent(name string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(v.joined()), "%")))
	if err != nil || n < 1 || n > 100 {
		return 0, v.problem(name, "%q is not a share (allowed: 1 to 100, in percent)", v.joined())
	}
	return n, nil
}
