package broker

import (
	"maps"
	"slices"
	"strings"
)

// logLoopbackPaths names the enabled paths that reject other machines although those reach the port. It logs one line
// for each flag that would open some.
func (b *Broker) logLoopbackPaths() {
	patterns := map[string][]string{}
	for _, r := range b.http.Routes() {
		if flag := b.cfg.RemoteAccess[r.API].Flag; flag != "" && r.Guarded && b.cfg.IsAPIReachable(r.API) {
			patterns[flag] = append(patterns[flag], r.Pattern)
		}
	}
	for _, flag := range slices.Sorted(maps.Keys(patterns)) {
		b.log.Info("some HTTP paths respond only on loopback", "paths", strings.Join(topPaths(patterns[flag]), ", "),
			"opened_by", flag)
	}
}

// topPaths returns the paths of http.ServeMux patterns, sorted, and without those that are below another.
func topPaths(patterns []string) []string {
	var paths []string
	for _, pattern := range patterns {
		path, _, _ := strings.Cut(pattern[strings.Index(pattern, "/"):], "{")
		paths = append(paths, strings.TrimSuffix(path, "/"))
	}
	slices.Sort(paths)

	var top []string
	for _, path := range paths {
		if len(top) == 0 || !strings.HasPrefix(path+"/", top[len(top)-1]+"/") {
			top = append(top, path)
		}
	}
	return top
}
