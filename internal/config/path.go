package config

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// Path expands a path that no shell has processed: one in a file, in a container's environment, or after "--name=".
// Like a shell, it removes surrounding quotes and expands ~ and variables. If a file with the unexpanded name exists,
// Path returns that name unchanged.
func Path(typed string) (string, error) {
	path := unquote(typed)
	if path == typed && !strings.Contains(path, "$") && !strings.HasPrefix(path, "~") {
		return path, nil
	}
	if _, err := os.Lstat(typed); err == nil {
		return typed, nil
	}
	if rest, home := strings.CutPrefix(path, "~"); home && (rest == "" || os.IsPathSeparator(rest[0])) {
		dir, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("cannot expand %q: the home directory is unknown. Use an absolute path", typed)
		}
		path = dir + rest
	}
	var unset error
	path = os.Expand(path, func(name string) string {
		value, set := os.LookupEnv(name)
		if !set || value == "" {
			unset = errors.Join(unset, fmt.Errorf("cannot expand %q: the variable %s is not set. Set it, or use an absolute path",
				typed, name))
		}
		return value
	})
	return path, unset
}

// unquote removes the quotes and white space around a value that no shell has processed.
func unquote(s string) string {
	s = strings.TrimSpace(s)
	for _, mark := range []string{`"`, "'"} {
		inner, opened := strings.CutPrefix(s, mark)
		inner, closed := strings.CutSuffix(inner, mark)
		if opened && closed && !strings.Contains(inner, mark) {
			return strings.TrimSpace(inner)
		}
	}
	return s
}

// pathSettings are kbroker's own settings that name files or directories.
// pathProperties are the Kafka properties that name directories.
var (
	pathSettings = []string{ownDataDir, ownClusterKeyFile, ownInternalCert, ownInternalCertKey, ownInternalCA, ownTLSCert,
		ownTLSKey, ownUserFile, ownSetup}
	pathProperties = []string{"log.dirs", "log.dir", "metadata.log.dir"}
)

// readPaths replaces each setting that names a file or directory with its expansion by Path.
func (b *builder) readPaths() error {
	for _, name := range pathSettings {
		v, given := b.own[name]
		if !given || v.origin.Kind == FromDefault {
			continue
		}
		var paths []string
		for _, value := range v.values {
			list := []string{value}
			if name == ownDataDir {
				list = SplitList(value)
			}
			for _, typed := range list {
				path, err := Path(typed)
				if err != nil {
					return v.problem(name, "%v", err)
				}
				paths = append(paths, path)
			}
		}
		v.values = paths
		b.own[name] = v
	}
	for _, name := range pathProperties {
		s, set := b.kafka[name]
		if !set {
			continue
		}
		paths := SplitList(s.Value)
		for i, typed := range paths {
			path, err := Path(typed)
			if err != nil {
				return propertyProblem(s)("%v", err)
			}
			paths[i] = path
		}
		s.Value = strings.Join(paths, ",")
		b.kafka[name] = s
	}
	return nil
}
