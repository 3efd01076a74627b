package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// settingAliases maps option names that are used by Kafka, Redpanda, kcat and other servers to kbroker's settings. The
// keys are normalized with plainName.
var settingAliases = map[string]string{
	"port": ownListen, "p": ownListen, "host": ownListen, "bind": ownListen, "bindaddr": ownListen, "addr": ownListen,
	"address": ownListen, "listeners": ownListen,
	"bootstrapserver": ownListen, "bootstrapservers": ownListen, "broker": ownListen, "brokers": ownListen,
	"b": ownListen, "kafkaaddr": ownListen, "kafkaapi": ownListen,
	"advertised": ownAdvertise, "advertisedlisteners": ownAdvertise, "advertisedhost": ownAdvertise,
	"advertisedhostname": ownAdvertise, "advertisekafkaaddr": ownAdvertise,
	"advertisedkafkaapi": ownAdvertise, "externaladdress": ownAdvertise,
	"data": ownDataDir, "datadirectory": ownDataDir, "datapath": ownDataDir, "dir": ownDataDir, "directory": ownDataDir,
	"d": ownDataDir, "logdir": ownDataDir, "logdirs": ownDataDir,
	"path": ownDataDir, "storage": ownDataDir, "inmemory": ownDataDir,
	"httpport": ownHTTP, "httpaddr": ownHTTP, "admin": ownHTTP, "adminaddr": ownHTTP, "adminport": ownHTTP,
	"metrics": ownHTTP, "metricsport": ownHTTP, "metricsaddr": ownHTTP, "healthport": ownHTTP,
	"mode": ownProfile, "env": ownProfile, "production": ownProfile, "dev": ownProfile,
	"c": ownConfig, "f": ownConfig, "file": ownConfig, "conf": ownConfig, "configfile": ownConfig,
	"properties": ownConfig, "redpandacfg": ownConfig,
	"id": ownNodeID, "brokerid": ownNodeID, "nodeid": ownNodeID,
	"t": ownTopic, "topics": ownTopic, "createtopic": ownTopic, "createtopics": ownTopic, "partitions": ownTopic,
	"property": ownSet, "option": ownSet, "x": ownSet,
	"memory": ownMemoryBudget, "maxmemory": ownMemoryBudget, "heap": ownMemoryBudget, "m": ownMemoryBudget,
	"disk": ownDiskBudget, "maxdisk": ownDiskBudget, "disksize": ownDiskBudget,
	"verbose": ownLogLevel, "debug": ownLogLevel, "defaultloglevel": ownLogLevel, "level": ownLogLevel,
	"logformatter": ownLogFormat, "json": ownLogFormat,
	"fsync": ownDurability, "sync": ownDurability,
	"seed": ownJoin, "seeds": ownJoin, "seedservers": ownJoin, "peers": ownJoin, "cluster": ownJoin, "retryjoin": ownJoin,
	"rpcaddr": ownInternal, "rpcserver": ownInternal, "advertiserpcaddr": ownClusterAdvertise, "key": ownClusterKey,
	"keyfile": ownClusterKeyFile, "encrypt": ownClusterKey,
	"replicas": ownBootstrapExpect, "expect": ownBootstrapExpect,
}

// plainName reduces a name to its letters and digits, in lower case, so that data_dir, dataDir and DATA-DIR are the
// same.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return -1
	}, strings.ToLower(name))
}

// suggestSetting finds the kbroker setting that an unknown name probably means.
func suggestSetting(name string) (ownSetting, bool) {
	names := make([]string, len(ownSettings))
	for i, o := range ownSettings {
		names[i] = plainName(o.name)
	}
	plain := plainName(name)
	i := slices.Index(names, cmp.Or(plainName(settingAliases[plain]), Nearest(plain, names)))
	if i < 0 {
		return ownSetting{}, false
	}
	return ownSettings[i], true
}

// IsProperty reports whether name is one of Kafka's broker properties.
func IsProperty(name string) bool { return strings.Contains(name, ".") && isKnownProperty(name) }

// FlagHint returns a suggestion for an unknown flag name, or "" if no known flag is similar.
func FlagHint(name string) string {
	if property := strings.ReplaceAll(strings.ToLower(name), "-", "."); IsProperty(property) &&
		settingAliases[plainName(name)] == "" {
		return fmt.Sprintf("set Kafka properties with --%s %s=VALUE", ownSet, property)
	}
	if o, ok := suggestSetting(name); ok {
		return fmt.Sprintf("did you mean --%s %s?", o.name, o.argument)
	}
	return ""
}

// unknownOwn returns the error for an unknown setting in a YAML file. The error suggests the setting that was probably
// meant.
func unknownOwn(at Origin, name string) error {
	hint := fmt.Sprintf(". Keys must be flag names without --, Kafka properties, or the key %s with a map of Kafka "+
		"properties", kafkaMap)
	switch o, found := suggestSetting(name); {
	case found && o.name == ownConfig:
		hint = ". A configuration file can't include another file"
	case found && o.hidden, slices.ContainsFunc(table(Broker),
		func(k *Key) bool { return strings.HasPrefix(k.Name, name+".") }):
		hint = fmt.Sprintf(". Put Kafka properties under the key %s", kafkaMap)
	case found:
		hint = fmt.Sprintf("; did you mean %q?", o.name)
	default:
		if near := nearest(name, hintTypos); near != "" {
			hint = fmt.Sprintf("; did you mean %q?", near)
		}
	}
	return fmt.Errorf("%s: unknown setting %q%s", at.place(), name, hint)
}
