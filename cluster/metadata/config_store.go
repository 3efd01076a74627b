package metadata

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// configStore holds the configs of all resources, indexed by their type. It is immutable. A change copies this short
// list, and one shard of each type that it affects.
type configStore []configsOfType

type configsOfType struct {
	resourceType int8
	rows         ShardMap[string, *configRow]
}

// configRow holds the configs of one resource.
type configRow struct {
	// texts has every config as it is stored.
	texts map[string]string
	// values has the configs that belong to a table, sorted by key.
	values []decodedConfig
}

// decodedConfig is what a table's codec has made of a config.
type decodedConfig struct {
	key   string
	value any
	valid bool
}

func (s configStore) indexOf(resourceType int8) int {
	for n := range s {
		if s[n].resourceType == resourceType {
			return n
		}
	}
	return -1
}

func (s configStore) ofType(resourceType int8) (rows ShardMap[string, *configRow]) {
	if n := s.indexOf(resourceType); n >= 0 {
		rows = s[n].rows
	}
	return rows
}

// row returns a resource's configs, which are empty if it has none.
func (s configStore) row(r ConfigResource) configRow {
	if row, ok := s.ofType(r.Type).Get(ShardOfString(r.Name), r.Name); ok {
		return *row
	}
	return configRow{}
}

// value returns a decoded config. It is the zero value if there is none.
func (s configStore) value(r ConfigResource, key string) decodedConfig {
	values := s.row(r).values
	if n, found := searchDecoded(values, key); found {
		return values[n]
	}
	return decodedConfig{}
}

func searchDecoded(values []decodedConfig, key string) (n int, found bool) {
	return slices.BinarySearchFunc(values, key, func(v decodedConfig, key string) int {
		return strings.Compare(v.key, key)
	})
}

// resources ranges over the resources in no particular order.
func (s configStore) resources() iter.Seq[ConfigResource] {
	return func(yield func(ConfigResource) bool) {
		for _, of := range s {
			for name := range of.rows.All() {
				if !yield(ConfigResource{of.resourceType, name}) {
					return
				}
			}
		}
	}
}

func (s configStore) numResources() (n int) {
	for _, of := range s {
		n += of.rows.n
	}
	return n
}

// configEdit builds a changed copy of a configStore.
type configEdit struct {
	old  configStore
	rows map[ConfigResource]*editedRow
	// changed lists the resources in which a config was set or removed.
	changed []ConfigResource
}

// editedRow has its own copy of the texts. Its values are still the old ones.
type editedRow struct {
	configRow
	changedKeys []string
}

// texts returns a resource's configs, including the changes so far.
func (e *configEdit) texts(r ConfigResource) map[string]string {
	if row := e.rows[r]; row != nil {
		return row.texts
	}
	return e.old.row(r).texts
}

// own returns a row that this edit may change.
func (e *configEdit) own(r ConfigResource) *editedRow {
	if row := e.rows[r]; row != nil {
		return row
	}
	row := &editedRow{configRow: e.old.row(r)}
	if row.texts = maps.Clone(row.texts); row.texts == nil {
		row.texts = map[string]string{}
	}
	if e.rows == nil {
		e.rows = map[ConfigResource]*editedRow{}
	}
	e.rows[r] = row
	return row
}

func (e *configEdit) set(r ConfigRecord) {
	row := e.own(r.Resource)
	if len(row.changedKeys) == 0 {
		e.changed = append(e.changed, r.Resource)
	}
	row.changedKeys = append(row.changedKeys, r.Key)

	if r.Value == nil {
		delete(row.texts, r.Key)
	} else {
		row.texts[r.Key] = *r.Value
	}
}

// remove removes all configs of a resource, without listing it as changed.
func (e *configEdit) remove(r ConfigResource) {
	if len(e.texts(r)) > 0 {
		row := e.own(r)
		clear(row.texts)
		row.values = nil
	}
}

// finish decodes the changed configs, and returns the new store.
func (e *configEdit) finish() configStore {
	if len(e.rows) == 0 {
		return e.old
	}
	edits := map[int8]*shardEdit[string, *configRow]{}
	for r, row := range e.rows {
		if edits[r.Type] == nil {
			edits[r.Type] = new(EditShards(e.old.ofType(r.Type)))
		}
		if len(row.texts) == 0 {
			edits[r.Type].Remove(ShardOfString(r.Name), r.Name)
		} else {
			edits[r.Type].Set(ShardOfString(r.Name), r.Name, &configRow{row.texts, row.decode(r)})
		}
	}

	store := slices.Clone(e.old)
	for resourceType, edit := range edits {
		if n := store.indexOf(resourceType); n >= 0 {
			store[n].rows = edit.M
		} else {
			store = append(store, configsOfType{resourceType, edit.M})
		}
	}
	return store
}

// decode returns the row's new values. It decodes only the changed keys, and merges them with the old values.
func (row *editedRow) decode(r ConfigResource) (values []decodedConfig) {
	if !r.isPrivate() {
		return nil
	}
	old := row.values
	slices.Sort(row.changedKeys)
	for _, key := range slices.Compact(row.changedKeys) {
		n, replaced := searchDecoded(old, key)
		values, old = append(values, old[:n]...), old[n:]
		if replaced {
			old = old[1:]
		}
		if text, set := row.texts[key]; set {
			values = appendDecoded(values, resourceType(r.Type), storedConfig{r.Name, key, text})
		}
	}
	return append(values, old...)
}
