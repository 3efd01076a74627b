package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
)

// A value may refer to a secret that is kept elsewhere, as ${PROVIDER:PATH:KEY} or ${PROVIDER:KEY} (KIP-297, KIP-421).
// Kafka leaves a reference that it can't resolve in place, so the literal text of the reference ends up being used as
// the password. In kbroker, an unresolvable reference is an error.

// The Java classes of Kafka's built-in config providers.
const (
	fileProvider        = "org.apache.kafka.common.config.provider.FileConfigProvider"
	directoryProvider   = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	environmentProvider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
)

// reference matches a reference as Kafka does. Its groups are the provider, the path and the key.
var reference = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)
})

// maxResolved bounds the length of a value after its references are replaced, in bytes.
const maxResolved = 4 << 20

// providers resolves references.
type providers struct {
	// property returns the value of a property as it was written; "" if it isn't set.
	property func(name string) string
	variable func(name string) (value string, set bool)
	// files caches the properties files that were read, by path.
	files map[string]map[string]string
}

// ResolveProviders resolves the ${PROVIDER:...} references in a client's properties, in place. It uses the providers
// that the client's config.providers property lists.
func ResolveProviders(properties map[string]string) error {
	p := providers{property: func(name string) string { return trim(properties[name]) }, variable: os.LookupEnv}
	for _, name := range mapkeys.Sorted(properties) {
		value, err := p.resolve(properties[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		properties[name] = value
	}
	return nil
}

// resolveProviders replaces the references in the broker's properties. It skips unknown properties, which are never
// read.
func (b *builder) resolveProviders(environ map[string]string) error {
	p := providers{
		property: func(name string) string { return trim(b.kafka[name].Value) },
		variable: func(name string) (string, bool) {
			value, set := environ[name]
			b.provided[name] = true
			return value, set
		},
	}
	for _, name := range mapkeys.Sorted(b.kafka) {
		s := b.kafka[name]
		if _, ok := LookupBroker(name); !ok || !strings.Contains(s.Value, "${") {
			continue
		}
		value, err := p.resolve(s.Value)
		if err != nil {
			return propertyProblem(s)("%v", err)
		}
		if value == s.Value && reference().MatchString(value) {
			b.warn(s.Origin, "%s contains what looks like a config provider reference, ${NAME:KEY}, but the text is used "+
				"literally because %s isn't set", name, configProviders)
		}
		s.Value = value
		b.kafka[name] = s
	}
	return nil
}

// commonProviderNames lists the names that providers are usually given. If no provider is configured, only a reference
// with one of these names is an error. Other text that looks like a reference is left unchanged, because it may be part
// of a password.
var commonProviderNames = []string{"file", "dir", "directory", "env"}

// resolve replaces the references in a value. If a replacement itself contains a reference, that reference is left as
// it is.
func (p *providers) resolve(value string) (string, error) {
	if !strings.Contains(value, "${") {
		return value, nil
	}
	declared := listEntries(unquote(p.property(configProviders)), nil)
	var resolved strings.Builder
	done := 0
	for _, at := range reference().FindAllStringSubmatchIndex(value, -1) {
		name, path, key := value[at[2]:at[3]], "", value[at[6]:at[7]]
		if at[4] >= 0 {
			path = value[at[4]:at[5]]
		}
		if !slices.Contains(declared, name) {
			if len(declared) == 0 && !slices.Contains(commonProviderNames, name) && p.property(classOf(name)) == "" {
				continue
			}
			return "", fmt.Errorf("the config provider %.40q isn't in %s. Add it there, and set %s", name, configProviders,
				classOf("NAME"))
		}
		found, err := p.lookup(name, path, key)
		if err != nil {
			return "", fmt.Errorf("%.300s can't be resolved: %w", value[at[0]:at[1]], err)
		}
		resolved.WriteString(value[done:at[0]] + found)
		done = at[1]
		if resolved.Len() > maxResolved {
			return "", fmt.Errorf("the resolved value is larger than %d MiB", maxResolved>>20)
		}
	}
	return resolved.String() + value[done:], nil
}

func classOf(provider string) string { return configProviders + "." + provider + ".class" }

func parameterOf(provider, name string) string {
	return configProviders + "." + provider + ".param." + name
}

// lookup queries one provider.
func (p *providers) lookup(provider, path, key string) (string, error) {
	switch class := p.property(classOf(provider)); class {
	case environmentProvider:
		return p.fromEnvironment(provider, path, key)
	case fileProvider, directoryProvider:
		if path == "" {
			return "", fmt.Errorf("the path is missing. Use ${%s:PATH:KEY}", provider)
		}
		if err := p.checkPath(provider, path); err != nil {
			return "", err
		}
		if class == fileProvider {
			return p.fromFile(path, key)
		}
		return fromDirectory(path, key)
	case "":
		return "", fmt.Errorf("%s isn't set. Set it to %s, %s or %s", classOf(provider), fileProvider, directoryProvider,
			environmentProvider)
	}
	return "", fmt.Errorf("%s: custom config providers are not supported, because Java classes can't be loaded. Use %s, "+
		"%s or %s", classOf(provider), fileProvider, directoryProvider, environmentProvider)
}

func (p *providers) fromEnvironment(provider, path, name string) (string, error) {
	if path != "" {
		return "", fmt.Errorf("the environment provider takes no path. Use ${%s:VARIABLE}", provider)
	}
	if setting := parameterOf(provider, "allowlist.pattern"); p.property(setting) != "" {
		allowed, err := regexp.Compile(`^(?:` + p.property(setting) + `)$`)
		if err != nil {
			return "", fmt.Errorf("%s: %w", setting, err)
		}
		if !allowed.MatchString(name) {
			return "", fmt.Errorf("the environment variable doesn't match %s", setting)
		}
	}
	value, set := p.variable(name)
	if !set {
		return "", errors.New("the environment variable is not set")
	}
	return value, nil
}

// checkPath rejects a path that is outside the provider's allowed.paths.
func (p *providers) checkPath(provider, path string) error {
	setting := parameterOf(provider, "allowed.paths")
	allowed := SplitList(p.property(setting))
	if len(allowed) == 0 || slices.ContainsFunc(allowed, func(root string) bool {
		below, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(below)
	}) {
		return nil
	}
	return fmt.Errorf("the path is outside the directories in %s", setting)
}

// fromFile returns a property of a file.
func (p *providers) fromFile(path, key string) (string, error) {
	if p.files[path] == nil {
		content, err := readSmallText(path)
		if err != nil {
			return "", err
		}
		pairs, err := text.ParseProperties(content)
		if err != nil {
			return "", err
		}
		if p.files == nil {
			p.files = map[string]map[string]string{}
		}
		p.files[path] = map[string]string{}
		for _, pair := range pairs {
			p.files[path][pair.Key] = pair.Value
		}
	}
	value, set := p.files[path][key]
	if !set {
		return "", errors.New("the properties file has no such key")
	}
	return value, nil
}

// fromDirectory returns the text of a file in a directory, without a trailing newline.
func fromDirectory(dir, name string) (string, error) {
	if name != filepath.Base(name) {
		return "", errors.New("the key is not the name of a file in the directory")
	}
	content, err := readSmallText(filepath.Join(dir, name))
	return strings.TrimRight(content, "\r\n"), err
}
