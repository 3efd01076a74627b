package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

func configsTool() tool {
	return tool{"This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip or group.",
		slices.Concat(connection, []option{
			{"describe", "", "List the configs of an entity."},
			{"alter", "", "Alter the configs of an entity."},
			{"all", "", "Include configs that have their default value."},
			{"entity-type", "<TYPE>", "Entity type: topics, clients, users, brokers, broker-loggers, ips, client-metrics or " +
				"groups. Repeatable."},
			{"entity-name", "<NAME>", "Entity name. The first name belongs to the first --entity-type, and so on. Repeatable."},
			{"entity-default", "", "Use the default entity instead of a name."},
			{"topic", "<NAME>", "A topic."}, {"client", "<ID>", "A client ID."}, {"user", "<NAME>", "A user."},
			{"broker", "<ID>", "A broker."}, {"broker-logger", "<ID>", "A broker's loggers."}, {"ip", "<IP>", "An IP address."},
			{"group", "<NAME>", "A group."}, {"client-metrics", "<NAME>", "A client metrics subscription."},
			{"user-defaults", "", "The defaults for all users."}, {"client-defaults", "", "The defaults for all clients."},
			{"broker-defaults", "", "The defaults for all brokers."}, {"ip-defaults", "", "The defaults for all IP addresses."},
			{"add-config", "<NAME=VALUE,...>", "Configs to set. Put values that contain commas in [brackets]."},
			{"add-config-file", "<FILE>", "Like --add-config, from a properties file."},
			{"delete-config", "<NAME,...>", "Configs to delete. Repeatable."}, {"force", "", ignored},
		}), func(c *call) error {
			action, err := c.oneAction("describe", "alter")
			if err != nil {
				return err
			}
			if action == "describe" && (c.has("add-config") || c.has("delete-config")) {
				return usageErrorf("Option \"[describe]\" can't be used with option \"[add-config]\" or \"[delete-config]\"")
			}
			entities, err := c.entities()
			if err != nil {
				return err
			}
			if stored, err := c.addFirstUser(entities); stored || err != nil {
				return err
			}
			if err := c.connectAdmin(); err != nil {
				return err
			}
			if action == "alter" {
				return c.alterConfigs(entities)
			}
			return c.describeConfigs(entities)
		}}
}

// entity is a config entity, such as a topic or a user. Without a name, it stands for the default entity or for all
// entities of its type.
type entity struct {
	kind  string // as in --entity-type
	name  string
	named bool
	// isDefault is true for the default entity of the type (--entity-default).
	isDefault bool
}

var entityTypes = []string{"topics", "clients", "users", "brokers", "broker-loggers", "ips", "client-metrics", "groups"}

// entities returns the entities specified on the command line. Names and defaults are matched with types by position.
// Only users and clients can be combined.
func (c *call) entities() ([]entity, error) {
	var all []entity
	names := c.arguments["entity-name"]
	for i, kind := range c.arguments["entity-type"] {
		if !slices.Contains(entityTypes, kind) {
			return nil, usageErrorf("Invalid entity type %s, the entity type must be one of %s", kind,
				strings.Join(entityTypes, ", "))
		}
		e := entity{kind: kind}
		if i < len(names) {
			e.name, e.named, e.isDefault = names[i], names[i] != "", names[i] == ""
		}
		all = append(all, e)
	}
	if short := c.entitiesOfFlags(); len(short) > 0 && len(all)+len(names) > 0 {
		return nil, usageErrorf("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
	} else if len(short) > 0 {
		all = short
	}
	kinds := make([]string, len(all))
	for i, e := range all {
		kinds[i] = e.kind
	}
	slices.Sort(kinds)
	switch unnamed := slices.IndexFunc(all, func(e entity) bool { return !e.named && !e.isDefault }); {
	case len(all) == 0:
		return nil, usageErrorf("At least one of --entity-type, --%s must be specified", strings.Join(entityTypes, ", --"))
	case len(all) > 1 && !slices.Equal(kinds, []string{"clients", "users"}):
		return nil, usageErrorf("Only 'users' and 'clients' entity types may be specified together")
	case len(names) > len(all):
		return nil, usageErrorf("More entity names specified than entity types")
	case c.has("alter") && unnamed >= 0:
		return nil, usageErrorf("An entity name must be specified with --alter of %s", all[unnamed].kind)
	case all[0].isDefault && quotaTypes[all[0].kind] == "" && all[0].kind != "brokers":
		return nil, usageErrorf("--entity-default must not be specified with %s", all[0].kind)
	}
	return all, nil
}

// entitiesOfFlags parses shorthand options such as --user and --client-defaults. In the result, named entities come
// before default entities.
func (c *call) entitiesOfFlags() (all []entity) {
	var defaults []entity
	for _, kind := range entityTypes {
		short := strings.TrimSuffix(kind, "s")
		if kind == "client-metrics" {
			short = kind
		}
		if name := c.text(short); c.has(short) {
			all = append(all, entity{kind: kind, name: name, named: name != "", isDefault: name == ""})
		}
		if c.has(short + "-defaults") {
			defaults = append(defaults, entity{kind: kind, isDefault: true})
		}
	}
	return append(all, defaults...)
}

// configResourceTypes maps entity types to the resource types of DescribeConfigs and IncrementalAlterConfigs.
var configResourceTypes = map[string]kmsg.ConfigResourceType{"topics": kmsg.ConfigResourceTypeTopic,
	"brokers": kmsg.ConfigResourceTypeBroker, "broker-loggers": kmsg.ConfigResourceTypeBrokerLogger,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics, "groups": kmsg.ConfigResourceTypeGroupConfig}

// configsToAdd parses --add-config and --add-config-file.
func (c *call) configsToAdd() (map[string]string, error) {
	all := map[string]string{}
	if c.has("add-config-file") {
		if c.has("add-config") {
			return nil, usageErrorf("Only one of --add-config or --add-config-file must be specified")
		}
		read, err := c.machine.ReadSettings(c.text("add-config-file"))
		if err != nil {
			return nil, err
		}
		all = read
	}
	if !c.has("add-config") {
		return all, nil
	}
	for _, setting := range splitOutsideBrackets(strings.TrimRight(c.text("add-config"), ","), ',') {
		parts := splitOutsideBrackets(setting, '=')
		if len(parts) != 2 {
			return nil, usageErrorf("Invalid entity config: all configs to be added must be in the format \"key=val\" or " +
				"\"key=[val1,val2]\" to group values which contain commas.")
		}
		all[strings.TrimSpace(parts[0])] = strings.TrimSpace(strings.NewReplacer("[", "", "]", "").Replace(parts[1]))
	}
	return all, nil
}

// splitOutsideBrackets splits s at each separator that is not inside square brackets.
func splitOutsideBrackets(s string, separator byte) (parts []string) {
	end, inside := len(s), false
	for i := len(s) - 1; i >= 0; i-- {
		switch {
		case s[i] == '[' || s[i] == ']':
			inside = s[i] == ']'
		case s[i] == separator && !inside:
			parts, end = append(parts, s[i+1:end]), i
		}
	}
	parts = append(parts, s[:end])
	slices.Reverse(parts)
	return parts
}

func (c *call) alterConfigs(entities []entity) error {
	added, err := c.configsToAdd()
	if err != nil {
		return err
	}
	removed := c.list("delete-config")
	if len(added)+len(removed) == 0 {
		return usageErrorf("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	first := entities[0]
	if kind, ok := configResourceTypes[first.kind]; ok {
		err = c.alterResource(kind, first.name, added, removed)
	} else {
		err = c.alterClients(entities, added, removed)
	}
	if err != nil {
		return fmt.Errorf("Error while executing config command: %w", err)
	}
	if first.isDefault {
		c.printf("Completed updating default config for %s in the cluster.\n", first.kind)
	} else {
		c.printf("Completed updating config for %s %s.\n", strings.TrimSuffix(first.kind, "s"), first.name)
	}
	return nil
}

func (c *call) alterResource(kind kmsg.ConfigResourceType, name string, added map[string]string,
	removed []string) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, name
	for _, key := range mapkeys.Sorted(added) {
		setting, value := kmsg.NewIncrementalAlterConfigsRequestResourceConfig(), added[key]
		setting.Name, setting.Value = key, &value
		r.Configs = append(r.Configs, setting)
	}
	for _, key := range removed {
		setting := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		setting.Name, setting.Op = key, kmsg.IncrementalAlterConfigOpDelete
		r.Configs = append(r.Configs, setting)
	}
	request.Resources = append(request.Resources, r)
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	return exception(response.Resources[0].ErrorCode, response.Resources[0].ErrorMessage)
}

func (c *call) describeConfigs(entities []entity) error {
	first := entities[0]
	kind, ok := configResourceTypes[first.kind]
	if !ok {
		return c.describeClients(entities)
	}
	names := []string{first.name}
	if !first.isDefault {
		there, err := c.entityNames(first.kind)
		if err != nil {
			return err
		}
		if !first.named {
			names = there
		} else if !slices.Contains(there, first.name) && !hasInvalidName(first) {
			c.printf("The %s '%s' doesn't exist and doesn't have dynamic config.\n", strings.TrimSuffix(first.kind, "s"),
				first.name)
			return nil
		}
	}
	perRequest := maxResourcesPerRequest
	if strings.HasPrefix(first.kind, "broker") {
		perRequest = 1 // each broker describes only itself
	}
	for some := range slices.Chunk(names, perRequest) {
		if err := c.describeResources(first, kind, some); err != nil {
			return err
		}
	}
	return nil
}

// maxResourcesPerRequest limits the size of a DescribeConfigs response with synonyms.
const maxResourcesPerRequest = 500

// hasInvalidName reports whether the name is invalid for the entity's type. For such a name, the caller sends the
// request although the entity doesn't exist, so that the user sees the broker's error message.
func hasInvalidName(e entity) bool {
	switch e.kind {
	case "topics":
		return strings.ContainsAny(e.name, " /") || e.name == ""
	case "brokers", "broker-loggers":
		_, err := strconv.Atoi(e.name)
		return err != nil
	}
	return false
}

// entityNames returns the names of all entities of a type.
func (c *call) entityNames(kind string) (names []string, err error) {
	switch kind {
	case "topics":
		found, err := c.admin.ListTopicsWithInternal(c.ctx)
		return found.Names(), err
	case "brokers", "broker-loggers":
		found, err := c.admin.ListBrokers(c.ctx)
		for _, b := range found {
			names = append(names, strconv.Itoa(int(b.NodeID)))
		}
		if kind == "brokers" {
			names = append(names, "")
		}
		return names, err
	case "groups":
		found, err := c.admin.ListGroups(c.ctx)
		if err != nil {
			return nil, err
		}
		names = found.Groups()
	}
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(configResourceTypes[kind])}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range response.ConfigResources {
		names = append(names, r.Name)
	}
	return distinct(names), kerr.ErrorForCode(response.ErrorCode)
}

// configSourceNames has Kafka's name for each config source.
var configSourceNames = map[kmsg.ConfigSource]string{1: "DYNAMIC_TOPIC_CONFIG", 2: "DYNAMIC_BROKER_CONFIG",
	3: "DYNAMIC_DEFAULT_BROKER_CONFIG", 4: "STATIC_BROKER_CONFIG", 5: "DEFAULT_CONFIG", 6: "DYNAMIC_BROKER_LOGGER_CONFIG",
	7: "DYNAMIC_CLIENT_METRICS_CONFIG", 8: "DYNAMIC_GROUP_CONFIG"}

// dynamicSource returns the config source of the dynamic configs that are set directly on an entity.
func dynamicSource(e entity, name string) kmsg.ConfigSource {
	switch e.kind {
	case "topics":
		return 1
	case "brokers":
		if name == "" {
			return 3
		}
		return 2
	case "broker-loggers":
		return 6
	case "client-metrics":
		return 7
	}
	return 8
}

func (c *call) describeResources(e entity, kind kmsg.ConfigResourceType, names []string) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeSynonyms = true
	for _, name := range names {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kind, name
		request.Resources = append(request.Resources, r)
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}

	results := map[string]kmsg.DescribeConfigsResponseResource{}
	for _, r := range response.Resources {
		results[r.ResourceName] = r
	}
	for _, name := range names {
		result, ok := results[name]
		if !ok {
			return fmt.Errorf("the broker's response lacks the configs of %s", name)
		}
		if err := c.printResource(e, result); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) printResource(e entity, result kmsg.DescribeConfigsResponseResource) error {
	name := result.ResourceName
	if err := exception(result.ErrorCode, result.ErrorMessage); err != nil {
		return err
	}
	extent := "Dynamic"
	if c.has("all") {
		extent = "All"
	}
	if e.kind == "brokers" && name == "" {
		c.printf("Default configs for brokers in the cluster are:\n")
	} else {
		c.printf("%s configs for %s %s are:\n", extent, strings.TrimSuffix(e.kind, "s"), name)
	}
	slices.SortFunc(result.Configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
		return strings.Compare(a.Name, b.Name)
	})
	for _, s := range result.Configs {
		if !c.has("all") && s.Source != dynamicSource(e, name) {
			continue
		}
		var synonyms []string
		for _, o := range s.ConfigSynonyms {
			synonyms = append(synonyms, configSourceNames[o.Source]+":"+o.Name+"="+orNull(o.Value))
		}
		c.printf("  %s=%s sensitive=%t synonyms={%s}\n", s.Name, orNull(s.Value), s.IsSensitive, strings.Join(synonyms, ", "))
	}
	return nil
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// formatQuotaEntity formats a quota entity like Kafka's tool.
func formatQuotaEntity(kind string, name *string) string {
	noun := cmp.Or(map[string]string{"user": "user-principal"}[kind], kind)
	if name == nil {
		return "the default " + noun
	}
	return noun + " '" + *name + "'"
}
