package config

import (
	"cmp"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// UnknownMachineBudget is the default memory budget, in bytes, if the system doesn't report its memory size.
const UnknownMachineBudget = 1 << 30

// TestClusterProperties returns the properties whose defaults differ in a cluster that runs in one process.
func TestClusterProperties() map[string]string {
	// The default session timeout is adaptive, and would grow if a test paused brokers repeatedly.
	return map[string]string{"broker.session.timeout.ms": "2000"}
}

// TestClusterFlags returns the flags that make a broker one of n in a cluster that runs in one process.
func TestClusterFlags(id, n int) map[string][]string {
	const unused = "127.0.0.1:0" // the brokers are connected in memory
	return map[string][]string{ownNodeID: {strconv.Itoa(id)}, ownBootstrapExpect: {strconv.Itoa(n)},
		ownGossip: {unused}, ownInternal: {unused}}
}

// Why a setting can't apply to all brokers of a test cluster, and what to do.
const (
	namesNodeID  = "it names one broker's ID, but the brokers are numbered from 1. Remove it"
	namesAddress = "it names one broker's addresses, but each broker has its own port. Remove it, and pass the " +
		"first broker's address with --listen"
	namesPeers = "it names the addresses at which brokers meet, but these brokers are connected in memory. Remove it"
	formsOwn   = "it describes how one broker joins its cluster, but these brokers form their own. Remove it"
	needsData  = "it applies to one broker's data, but these brokers start empty and keep their data in memory. Remove it"
)

// settingOfOneBroker is a flag or a property that a test cluster rejects.
type settingOfOneBroker struct {
	name string
	// harmless is a value that says nothing about one broker.
	harmless string
	reason   string
}

var flagsOfOneBroker = []settingOfOneBroker{
	{name: ownNodeID, reason: namesNodeID},
	{name: ownAdvertise, harmless: "auto", reason: namesAddress},
	{name: ownClusterAdvertise, harmless: "auto", reason: namesAddress},
	{name: ownJoin, reason: namesPeers},
	{name: ownGossip, reason: namesPeers},
	{name: ownInternal, reason: namesPeers},
	{name: ownBootstrapExpect, reason: formsOwn},
	{name: ownPodIndex, reason: formsOwn},
	{name: ownDataDir, harmless: MemoryDataDir, reason: needsData},
	{name: ownRestore, reason: needsData},
}

var propertiesOfOneBroker = []settingOfOneBroker{
	{name: "node.id", reason: namesNodeID},
	{name: "broker.id", harmless: "-1", reason: namesNodeID},
	{name: "listeners", reason: namesAddress},
	{name: AdvertisedListeners, reason: namesAddress},
	{name: quorumVoters, reason: namesPeers},
	{name: bootstrapServers, reason: namesPeers},
}

// LoadTestCluster is like LoadForTests, for n brokers that form a cluster in one process. Their node IDs start at 1,
// they listen on consecutive ports from --listen, and they share the memory budget. All other settings are the same,
// including the HTTP addresses.
func LoadTestCluster(v Merger, flags *pflag.FlagSet, variables []string, n int) ([]*Config, error) {
	b, err := readSources(v, flags, variables)
	if err != nil {
		return nil, err
	}
	b.forTests = true
	if err := b.rejectSettingsOfOneBroker(n); err != nil {
		return nil, err
	}

	// The settings are validated and resolved as those of one broker, and then divided.
	whole, err := b.clone().build()
	if err != nil {
		return nil, err
	}
	if err := whole.checkDivisible(n); err != nil {
		return nil, err
	}

	members := make([]*Config, n)
	for i := range members {
		if members[i], err = b.member(whole, i, n).build(); err != nil {
			return nil, err
		}
		if i > 0 { // each broker would log the same lines
			members[i].Warnings, members[i].Ignored = nil, nil
		}
	}
	return members, nil
}

const notForTestCluster = "can't be used with %d brokers: %s"

func (b *builder) rejectSettingsOfOneBroker(n int) error {
	for _, s := range flagsOfOneBroker {
		v := b.own[s.name]
		if v.origin.Kind != FromDefault && !strings.EqualFold(v.joined(), s.harmless) {
			return v.problem(s.name, notForTestCluster, n, s.reason)
		}
	}
	for _, s := range propertiesOfOneBroker {
		if given, set := b.get(s.name); set && trim(given.Value) != s.harmless {
			return propertyProblem(given)(notForTestCluster, n, s.reason)
		}
	}
	if roles, _ := b.get("process.roles"); controllerOnly(roles.Value) {
		return propertyProblem(roles)(notForTestCluster, n, "dedicated controllers serve no clients. Remove it")
	}
	if listen := b.own[ownListen]; len(listen.values) != 1 {
		return listen.problem(ownListen, "%d brokers need exactly one address, from which their ports are counted, not %q",
			n, listen.joined())
	}
	return nil
}

// checkDivisible returns an error if n brokers can't share this configuration's ports and memory.
func (c *Config) checkDivisible(n int) error {
	if !c.InMemory() { // log.dirs or log.dir has set it
		return c.own[ownDataDir].problem(ownDataDir, "a log directory "+notForTestCluster, n, needsData)
	}
	if first, last := c.firstPort(), math.MaxUint16-(n-1); first > last {
		return c.own[ownListen].problem(ownListen, "%d brokers need consecutive ports, so the first must be at most %d, "+
			"not %d", n, last, first)
	}
	budget := c.own[ownMemoryBudget]
	if least := int64(n) * minMemoryBudget; budget.origin.Kind != FromDefault && c.MemoryBudget < least {
		return budget.problem(ownMemoryBudget, "%s is too small for %d brokers, which share it: must be at least %d MiB",
			budget.joined(), n, least>>20)
	}
	return nil
}

func (c *Config) firstPort() int {
	_, text, _ := net.SplitHostPort(c.Listeners[0].Addresses[0])
	port, _ := strconv.Atoi(text) // it has been validated
	return port
}

// member returns the settings of the broker at index i of n, given those of a single broker.
func (b *builder) member(whole *Config, i, n int) *builder {
	m := b.clone()
	for name, values := range TestClusterFlags(i+1, n) {
		m.own[name] = ownValue{values: values, origin: Origin{Kind: FromFlag, Name: "--brokers"}}
	}
	for name, value := range TestClusterProperties() {
		m.add(Setting{Name: name, Value: value, Origin: Origin{Kind: FromProfile, Name: "test"}})
	}

	if first := whole.firstPort(); first != 0 {
		listen := m.own[ownListen]
		upToPort := listen.values[0][:strings.LastIndex(listen.values[0], ":")+1]
		m.own[ownListen] = ownValue{values: []string{upToPort + strconv.Itoa(first+i)}, origin: listen.origin}
	}

	share := max(cmp.Or(whole.MemoryBudget, UnknownMachineBudget)/int64(n), minMemoryBudget)
	m.own[ownMemoryBudget] = ownValue{values: []string{strconv.FormatInt(share, 10)},
		origin: m.own[ownMemoryBudget].origin}
	return m
}

// clone returns a copy that can be changed and built without affecting b.
func (b *builder) clone() *builder {
	c := *b
	c.own, c.kafka = maps.Clone(b.own), maps.Clone(b.kafka)
	c.warnings, c.unknownProperties = slices.Clone(b.warnings), slices.Clone(b.unknownProperties)
	return &c
}
