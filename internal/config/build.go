package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// Given is a configuration that is specified in code, such as by a test, rather than read from flags and the
// environment.
type Given struct {
	// Own holds kbroker's own settings (as opposed to Kafka properties) by flag name. The values have the same syntax as
	// the flags.
	Own map[string][]string
	// Kafka holds broker properties, in the syntax of --set.
	Kafka map[string]string
}

// New creates a Config from g only. It reads no environment and no file. Errors name the setting and its valid values.
func New(g Given) (*Config, error) {
	b := newBuilder()
	for name, values := range g.Own {
		if !slices.ContainsFunc(ownSettings, func(o ownSetting) bool { return o.name == name && !o.hidden }) {
			return nil, errors.New(strings.TrimSuffix(fmt.Sprintf("unknown setting %q; %s", name, FlagHint(name)), "; "))
		}
		b.own[name] = ownValue{values: values, origin: Origin{Kind: FromFlag, Name: "--" + name}}
	}
	for name, value := range g.Kafka {
		b.add(Setting{Name: name, Value: value, Origin: Origin{Kind: FromFlag, Name: "--set"}})
	}
	if err := b.resolveProviders(nil); err != nil {
		return nil, err
	}
	return b.build()
}

// builder collects settings from all sources, by precedence, and creates a Config from them.
type builder struct {
	own       map[string]ownValue
	users     users // parsed once, from --user and --user-file
	kafka     map[string]Setting
	clusterID ownValue
	release   KafkaVersion
	// forTests is set for a test broker, which has other defaults.
	forTests bool
	// unknown holds the environment variables that start with KBROKER_ but don't match any setting.
	unknown []string
	// unknownProperties holds the unknown properties, which Kafka would ignore.
	unknownProperties []Setting
	// provided holds the names of the environment variables that a config provider (see providers.go) has read.
	provided map[string]bool
	warnings []Warning
	// startRefusal becomes Config.StartRefusal.
	startRefusal error
	// votersFrom is the property that lists the cluster's other nodes, or empty if there is none.
	votersFrom string
	// controllers are the entries of that property.
	controllers []ListedController
	// oneMachine is set if all nodes of the cluster run on this machine.
	oneMachine bool
	// environ is the environment. It is nil if the Config is created by New, which ignores the environment.
	environ map[string]string
	// listenFrom is the source of the listeners.
	// advertiseFrom is the source of the advertised addresses.
	listenFrom, advertiseFrom Origin
}

func newBuilder() *builder {
	b := &builder{own: map[string]ownValue{}, kafka: map[string]Setting{}, provided: map[string]bool{}}
	for _, o := range ownSettings {
		if o.fallback != "" {
			b.own[o.name] = ownValue{values: []string{o.fallback}}
		}
	}
	return b
}

// add sets a property, unless it is already set by a source of higher precedence.
func (b *builder) add(s Setting) {
	if before, ok := b.kafka[s.Name]; !ok || before.Origin.Kind <= s.Origin.Kind {
		b.kafka[s.Name] = s
	}
}

// get returns a property. The second result is false if the property is unset or empty.
func (b *builder) get(name string) (Setting, bool) {
	s, ok := b.kafka[name]
	return s, ok && trim(s.Value) != ""
}

// refuseStart keeps a broker from starting, unless reason is nil. The first reason is reported.
func (b *builder) refuseStart(reason error) {
	if b.startRefusal == nil {
		b.startRefusal = reason
	}
}

func (b *builder) build() (*Config, error) {
	c := &Config{own: b.own}
	profile, err := b.oneOf(ownProfile, string(ProfileDev), string(ProfileProduction))
	if err != nil {
		return nil, err
	}
	c.Profile = Profile(profile)
	c.ClampReplicas, c.AdvertisedAtRunTime = c.Profile == ProfileDev, c.Profile == ProfileDev
	if err := b.ownFields(c); err != nil {
		return nil, err
	}
	if b.release, err = b.kafkaVersion(); err != nil {
		return nil, err
	}
	if err := b.checkProperties(); err != nil {
		return nil, err
	}
	if c.Cluster, err = b.clusterOf(); err != nil {
		return nil, err
	}
	if err := b.rejectUnsupported(); err != nil {
		return nil, err
	}
	if err := b.nodeID(c); err != nil {
		return nil, err
	}
	if err := b.dataDir(c); err != nil {
		return nil, err
	}
	if err := b.tieredStorage(c); err != nil {
		return nil, err
	}
	if b.users, err = b.readUsers(); err != nil {
		return nil, err
	}
	c.users = b.users
	if roles, _ := b.get("process.roles"); controllerOnly(roles.Value) {
		// A dedicated controller has no control API and advertises no address.
		c.Control, c.AdvertisedAtRunTime = false, false
		b.own[ownControl] = ownValue{values: []string{"off"}, origin: roles.Origin}
	} else if c.Listeners, err = b.resolveListeners(); err != nil {
		return nil, err
	}
	b.applyAdvertisedVariables(c.Listeners)
	b.warnUnknownProperties()
	b.deriveHTTPPort(c)
	c.FallbackHTTP = b.fallbackHTTP(c)
	if err := b.checkUsers(c); err != nil {
		return nil, err
	}
	c.java = brokerJavaOptions(b.environ)
	b.warnOfRevocationChecks(c.java)
	if slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Protocol.SASL() }) {
		c.jaas = jaasFile(c.java)
		if c.imageUsers, err = bitnamiUsers(b.environ); err != nil {
			return nil, err
		}
	}
	if err := b.checkTLS(c); err != nil {
		return nil, err
	}
	if c.ZooKeeper, err = b.zooKeeper(c); err != nil {
		return nil, err
	}
	c.HTTPMayHaveMoved = b.httpMayHaveMoved(c)
	b.warnOfIneffective(c)
	if err := b.httpPaths(c); err != nil {
		return nil, err
	}
	if c.ClusterID, err = b.parseClusterID(); err != nil {
		return nil, err
	}
	c.ControllerListeners = b.unusedControllerListeners(c)
	c.Warnings, c.SharedVariables = b.warnings, b.sharedVariables()
	c.StartRefusal = b.startRefusal
	return c, b.static(c)
}

// ownFields reads those of kbroker's own settings that don't depend on other settings.
func (b *builder) ownFields(c *Config) (err error) {
	if c.HTTP, err = b.httpAddress(); err != nil {
		return err
	}
	if c.Control, err = b.control(c.Profile); err != nil {
		return err
	}
	if c.LogLevel, err = b.level(); err != nil {
		return err
	}
	format, err := b.oneOf(ownLogFormat, string(LogText), string(LogJSON))
	if err != nil {
		return err
	}
	c.LogFormat, c.ReadyText = LogFormat(format), b.own[ownReadyText].joined()
	c.Setup = b.own[ownSetup].joined()
	if c.Topics, err = b.own[ownTopic].topics(); err != nil {
		return err
	}
	if _, given := b.own[ownDurability]; !given {
		v := ownValue{values: []string{string(DurabilityOS)}, origin: Origin{Kind: FromProfile, Name: string(c.Profile)}}
		if c.Profile == ProfileProduction {
			v.values[0] = string(DurabilityFsync)
		}
		b.own[ownDurability] = v
	}
	durability, err := b.oneOf(ownDurability, string(DurabilityOS), string(DurabilityFsync))
	if err != nil {
		return err
	}
	c.Durability = Durability(durability)
	if v, given := b.own[ownDiskBudget]; given {
		if c.DiskBudget, err = v.diskBudget(); err != nil {
			return err
		}
	}
	if c.ScrubRate, err = b.scrubRate(c.Profile); err != nil {
		return err
	}
	if c.Adopt, err = strconv.ParseBool(b.own[ownAdopt].joined()); err != nil {
		return b.own[ownAdopt].problem(ownAdopt, "must be true or false, not %q", b.own[ownAdopt].joined())
	}
	c.DiskSoftPercent = defaultDiskSoftPercent
	if v, given := b.own[ownDiskSoft]; given {
		if c.DiskSoftPercent, err = v.percent(ownDiskSoft); err != nil {
			return err
		}
		c.DiskDeletesEarly = c.DiskSoftPercent < 100
	}
	if v, given := b.own[ownMemoryBudget]; given {
		c.MemoryBudget, err = v.memoryBudget()
		return err
	}
	if limit, _ := MachineMemory(); limit > 0 {
		c.MemoryBudget = max(limit/2, minMemoryBudget)
		b.own[ownMemoryBudget] = ownValue{values: []string{strconv.FormatInt(c.MemoryBudget, 10)}}
	}
	return nil
}

// JWKSURL is the setting with the OAuth provider's keys.
const JWKSURL = "sasl.oauthbearer.jwks.endpoint.url"

// checkProperties checks that all properties exist and have allowed values. A property with an empty value is treated
// as unset if its default in Kafka is null. An empty JWKSURL is kept, because an unset one lets unsigned tokens in.
func (b *builder) checkProperties() error {
	for _, name := range mapkeys.Sorted(b.kafka) {
		s := b.kafka[name]
		k, ok := LookupBroker(name)
		_, base := SplitListenerName(name)
		switch {
		case !ok && isIgnoredProperty(name):
		case name == zooKeeperTimeout: // Kafka 4 ignores it, so an invalid value must not prevent the start
		case !ok && slices.Contains(formerProperties, name):
			b.warn(s.Origin, "ignoring %s, which Kafka no longer has%s", name, hintFor(s))
			delete(b.kafka, name)
		case !ok || k.DynamicOnly:
			return unknownProperty(s)
		case !k.HasDefault && trim(s.Value) == "" && base != JWKSURL:
			delete(b.kafka, name)
		default:
			if k.Type == TypeList && !slices.Contains(pathProperties, name) {
				// Remove quotes and empty entries from the list. Kafka would treat quotes as part of an entry, but no valid entry
				// contains them.
				s.Value = strings.Join(listEntries(unquote(s.Value), nil), ",")
			}
			if k.Type == TypeString && !slices.Contains(pathProperties, name) {
				s.Value = unquote(s.Value) // as in the environment; otherwise "a" and a would be different racks
			}
			k = b.release.Key(k)
			if err := k.Check(s.Value); err != nil {
				lenient, ok := k.lenientValue(s.Value)
				if !ok {
					return badProperty(k, s, err)
				}
				s.Value = lenient
			}
			b.kafka[name] = s
		}
	}
	return nil
}

// rejectUnsupported rejects settings for features that kbroker doesn't have.
func (b *builder) rejectUnsupported() error {
	if err := b.checkAuthorizer(); err != nil {
		return err
	}
	for _, policy := range []string{"create.topic.policy.class.name", "alter.config.policy.class.name"} {
		if s, set := b.get(policy); set && trim(s.Value) != "" {
			return propertyProblem(s)("kbroker can't load Java classes, so the policy would not be enforced. " +
				"Remove the property")
		}
	}
	return nil
}

// givenNodeID returns the value of --node-id, node.id or broker.id, whichever has the highest precedence.
func (b *builder) givenNodeID() ownValue {
	v := b.own[ownNodeID]
	for _, name := range []string{"node.id", "broker.id"} {
		if s, set := b.get(name); set && s.Origin.Kind > v.origin.Kind && (name != "broker.id" || trim(s.Value) != "-1") {
			v = ownValue{values: []string{trim(s.Value)}, origin: s.Origin}
		}
	}
	return v
}

// nodeID reads the node ID from --node-id, node.id or broker.id, whichever has the highest precedence.
func (b *builder) nodeID(c *Config) error {
	v := b.givenNodeID()
	for _, name := range []string{"node.id", "broker.id"} {
		s, set := b.get(name)
		if !set || (name == "broker.id" && trim(s.Value) == "-1") {
			continue
		}
		if s.Origin.Kind == v.origin.Kind && trim(s.Value) != trim(v.joined()) {
			return propertyProblem(s)("is %s, but %s is %s. Both set the node ID, so they must be the same",
				s.Value, v.origin, v.joined())
		}
	}
	n, err := strconv.ParseInt(trim(v.joined()), 10, 32)
	if err != nil || n < 0 {
		return v.problem(ownNodeID, "must be a node ID from 0 to 2147483647, not %q", v.joined())
	}
	c.NodeID = int32(n)
	if c.Cluster != nil && v.origin.Kind == FromDefault {
		c.Cluster.AssignNodeID, c.NodeID = true, -1
		v.values = []string{"assigned by the cluster"}
	}
	b.own[ownNodeID] = v
	for _, name := range []string{"node.id", "broker.id"} {
		b.kafka[name] = Setting{Name: name, Value: strconv.FormatInt(n, 10), Origin: v.origin}
	}
	return nil
}

// dataDir reads --data-dir, or log.dirs or log.dir if they have a higher precedence. The container images set
// KBROKER_DATA_DIR to override KAFKA_LOG_DIRS, because a Compose file may point that variable at a directory that
// doesn't exist in the container.
func (b *builder) dataDir(c *Config) error {
	v := b.own[ownDataDir]
	for _, name := range []string{"log.dirs", "log.dir"} {
		s, set := b.get(name)
		if !set || s.Origin.Kind <= v.origin.Kind {
			continue
		}
		v = ownValue{values: SplitList(s.Value), origin: s.Origin}
		break
	}
	var dirs []string
	for _, value := range v.values {
		dirs = append(dirs, SplitList(value)...)
	}
	v.values = dirs
	if len(dirs) == 0 {
		v.values = []string{""}
	}

	for i, dir := range v.values {
		inMemory := dir == MemoryDataDir && len(v.values) == 1
		meansMemory := dir == "memory" || strings.HasPrefix(dir, MemoryDataDir)
		switch {
		case strings.TrimSpace(dir) == "":
			return v.problem(ownDataDir, "is empty. It must be a path or %s", MemoryDataDir)
		case meansMemory && !inMemory:
			return v.problem(ownDataDir, "%q is not a path. Use directory paths, or %q on its own for in-memory storage", dir,
				MemoryDataDir)
		case slices.Contains(v.values[:i], dir):
			return v.problem(ownDataDir, "the directory %q is listed twice", dir)
		}
		for _, other := range v.values[:i] {
			if sameDirectory(other, dir) {
				return v.problem(ownDataDir, "%q and %q are the same directory", other, dir)
			}
		}
	}

	c.DataDirs = v.values
	b.own[ownDataDir] = v
	shown := slices.Clone(c.DataDirs)
	if !c.InMemory() {
		for i := range shown {
			if abs, err := filepath.Abs(shown[i]); err == nil {
				shown[i] = abs
			}
		}
		if s, set := b.get("metadata.log.dir"); set {
			c.MetadataDir = trim(s.Value)
		}
	}
	b.kafka["log.dirs"] = Setting{Name: "log.dirs", Value: strings.Join(shown, ","), Origin: v.origin}
	return nil
}

// sameDirectory reports whether two paths name the same directory, literally or through a link.
func sameDirectory(a, b string) bool {
	if filepath.Clean(a) == filepath.Clean(b) {
		return true
	}
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// maxClusterID is the maximum length of a cluster ID in bytes. Kafka accepts any text as a cluster ID.
const maxClusterID = 64

func (b *builder) parseClusterID() (string, error) {
	if len(b.clusterID.values) == 0 {
		return "", nil
	}
	id := b.clusterID.joined()
	if err := checkClusterID(id); err != nil {
		return "", b.clusterID.problem("", "%v", err)
	}
	return id, nil
}

// static sets c.Static to the broker's static properties, and cross-validates them. It lists the properties that
// kbroker ignores in c.Ignored.
func (b *builder) static(c *Config) error {
	_, hasAuthorizer := b.get("authorizer.class.name")
	for name := range b.kafka {
		if strings.HasPrefix(name, configProviders+".") { // all references to providers have been resolved
			delete(b.kafka, name)
			continue
		}
		if name == zooKeeperConnect || name == zooKeeperTimeout { // tools would take the cluster for one without KRaft
			if c.ZooKeeper == nil {
				c.Ignored = append(c.Ignored, name)
			}
			delete(b.kafka, name)
			continue
		}
		k, known := LookupBroker(name)
		if !known {
			c.Ignored = append(c.Ignored, name)
			delete(b.kafka, name)
			continue
		}
		noEffect := !k.Effect && !c.usedOnlyAtLoad(name)
		lacksAuthorizer := (name == superUsers || name == openWithoutACL) && !hasAuthorizer
		unusedVoters := (name == quorumVoters || name == bootstrapServers) && name != b.votersFrom
		if noEffect || lacksAuthorizer || unusedVoters {
			c.Ignored = append(c.Ignored, name)
		}
	}
	slices.Sort(c.Ignored)
	c.Ignored = append(c.Ignored, b.unknown...)

	listening := endpointsOf(c.Listeners)
	if listening != "" { // a dedicated controller has no client listeners
		b.kafka["listeners"] = Setting{Name: "listeners", Value: listening, Origin: b.listenFrom}
	}
	b.own[ownListen] = ownValue{values: []string{withoutDefault(listening)},
		origin: b.listenFrom}
	if advertised := advertisedOf(c.Listeners); advertised != "" {
		b.kafka["advertised.listeners"] = Setting{Name: "advertised.listeners", Value: advertised, Origin: b.advertiseFrom}
		b.own[ownAdvertise] = ownValue{values: []string{withoutDefault(advertised)},
			origin: b.advertiseFrom}
	} else {
		delete(b.kafka, "advertised.listeners")
	}

	if _, set := b.kafka["process.roles"]; !set {
		b.kafka["process.roles"] = Setting{Name: "process.roles", Value: "broker,controller"}
	}
	for _, s := range profileSettings(c.Profile) {
		if _, set := b.kafka[s.Name]; !set {
			b.kafka[s.Name] = s
		}
	}

	var settings []Setting
	for _, name := range mapkeys.Sorted(b.kafka) {
		settings = append(settings, b.kafka[name])
	}
	var err error
	if c.Static, err = NewStaticOf(b.release, settings...); err != nil {
		return err
	}
	c.Static.growsTopics = c.ZooKeeper != nil
	c.Static.newCluster = b.newCluster(c)
	if c.InMemory() {
		c.Static.memoryBudget = cmp.Or(c.MemoryBudget, UnknownMachineBudget)
	}
	if c.Registry.On {
		c.Static.schemasTopic = c.Registry.Topic
	}
	if b.forTests {
		if c.Static, err = c.Static.withTestDefaults(); err != nil {
			return err
		}
	}
	return cmp.Or(c.Static.crossValidate(), c.Static.checkLocalRetention())
}

// withoutDefault takes a list of NAME://HOST:PORT endpoints, and removes the NAME:// prefix from those that belong to
// the default listener.
func withoutDefault(endpoints string) string {
	list := strings.Split(endpoints, ",")
	for i := range list {
		list[i] = strings.TrimPrefix(list[i], defaultListener+"://")
	}
	return strings.Join(list, ",")
}

// usedOnlyAtLoad reports whether a property is used only while the Config is built. The table marks such a property as
// having no effect, but it must not be reported as ignored.
func (c *Config) usedOnlyAtLoad(name string) bool { return name == "inter.broker.listener.name" }

// profileSettings returns the properties whose defaults the profile changes.
func profileSettings(p Profile) []Setting {
	origin := Origin{Kind: FromProfile, Name: string(p)}
	if p == ProfileProduction {
		return []Setting{{Name: "auto.create.topics.enable", Value: "false", Origin: origin}}
	}
	return []Setting{{Name: "group.initial.rebalance.delay.ms", Value: "0", Origin: origin}}
}
