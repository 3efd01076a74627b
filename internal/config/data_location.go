package config

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

// metadataDir returns the directory of the metadata log, or "" if data is kept in memory.
func (b *builder) metadataDir() (string, error) {
	c := &Config{}
	if err := b.dataDir(c); err != nil || c.InMemory() {
		return "", err
	}
	return cmp.Or(c.MetadataDir, c.DataDirs[0]), nil
}

// sqliteMemory is SQLite's spelling of MemoryDataDir. It stays a valid path, because a broker may have its data there.
const sqliteMemory = ":memory:"

// checkDataLocation rejects a URL in place of a directory, and warns about data directory settings that don't have the
// intended effect. It must run before dataDir, which overwrites log.dirs.
func (b *builder) checkDataLocation() error {
	const notLocal = "%q is a URL, but logs are stored only in local directories. Specify a path. To copy records to " +
		"S3, use --tiered-storage or kbroker backup"
	dataDir := b.own[ownDataDir]
	dirs := SplitList(dataDir.joined())
	if i := slices.IndexFunc(dirs, isURL); i >= 0 {
		return dataDir.problem(ownDataDir, notLocal, dirs[i])
	}
	if slices.Contains(dirs, sqliteMemory) {
		b.warn(dataDir.origin, "%s is the name of a directory, so data is written to disk. To keep it in memory, use %s",
			sqliteMemory, MemoryDataDir)
	}
	inMemory := dataDir.joined() == MemoryDataDir
	for _, name := range pathProperties {
		s, set := b.get(name)
		paths := SplitList(s.Value)
		if i := slices.IndexFunc(paths, isURL); i >= 0 {
			return propertyProblem(s)(notLocal, paths[i])
		}
		var ignored bool
		if name == "metadata.log.dir" {
			ignored = inMemory
		} else {
			ignored = s.Origin.Kind <= dataDir.origin.Kind && !slices.EqualFunc(paths, dirs, sameDirectory)
		}
		if set && ignored {
			b.warn(s.Origin, "%s is ignored: data is stored in %s, as set by %s", name, dataDir.joined(),
				dataDir.origin.place())
		}
	}
	return nil
}

// isURL reports whether a path starts with SCHEME://. A single letter before the colon is a Windows drive, not a
// scheme.
func isURL(path string) bool {
	scheme, _, found := strings.Cut(filepath.ToSlash(path), "://")
	return found && len(scheme) > 1 && scheme+":" != MemoryDataDir && isName(scheme, len(scheme), "+-")
}
