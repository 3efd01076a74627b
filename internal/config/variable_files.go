package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// fileSuffix marks a variable that holds a file name instead of a setting's value.
const fileSuffix = "_FILE"

// withFiles converts the environment to a map. If NAME_FILE is set, NAME gets that file's content, as is common for
// secrets in container images. Setting both is an error.
func withFiles(environ []string) (map[string]string, error) {
	variables := make(map[string]string, len(environ))
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}
	for _, name := range mapkeys.Sorted(variables) {
		setting, fromFile := strings.CutSuffix(name, fileSuffix)
		path := unquote(variables[name])
		if !fromFile || path == "" || isVariable(name) || !isVariable(setting) {
			continue
		}
		if variables[setting] != "" {
			return nil, fmt.Errorf("environment %s: %s is also set. Set only one of them", name, setting)
		}
		value, err := readSmallText(path)
		if err != nil {
			return nil, fmt.Errorf("environment %s: %s: %w", name, path, err)
		}
		variables[setting] = strings.TrimRight(value, "\r\n")
		delete(variables, name)
	}
	return variables, nil
}

// isVariable reports whether an environment variable is a setting of the program or one of Kafka's properties.
func isVariable(name string) bool {
	if strings.HasPrefix(name, "KBROKER_") {
		return slices.ContainsFunc(ownSettings, func(o ownSetting) bool { return Environment(o.name) == name })
	}
	if slices.Contains(clusterIDs, name) || name == createTopics || isBitnamiCredential(name) {
		return true
	}
	return IsPropertyVariable(name)
}

// IsPropertyVariable reports whether an environment variable represents one of Kafka's properties.
func IsPropertyVariable(name string) bool {
	_, ok := LookupBroker(propertyOfVariable(name))
	return ok && strings.HasPrefix(name, "KAFKA_")
}
