package metadata

import (
	"encoding/hex"
	"encoding/json"
	"iter"
	"strconv"
)

// table is the typed view of one kind of state that is stored as configs of a private resource type. Its values are
// decoded once, when their records are applied. Images share them, so an accessor copies what its callers may change.
//
// A config that can't be decoded never fails Apply: a later version may have written it. Its text is kept, and
// Image.NewlyUndecodable reports it.
type table[V any] struct {
	kind resourceType
	// holds selects the table's configs among those of its kind. If it is nil, the table has them all.
	holds  func(name, key string) bool
	encode func(V) string
	// decode reports whether the config is valid. For one that isn't, it returns what readers get instead.
	decode func(storedConfig) (V, bool)
}

// storedConfig is a config of the resource with the given name.
type storedConfig struct{ name, key, text string }

// get returns a value. ok is false if it doesn't exist or isn't valid.
func (t *table[V]) get(img *Image, name, key string) (v V, ok bool) {
	decoded := img.configs.value(t.kind.named(name), key)
	v, ok = decoded.value.(V)
	return v, ok && decoded.valid
}

// in ranges over the keys and valid values of one resource.
func (t *table[V]) in(img *Image, name string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, decoded := range img.configs.row(t.kind.named(name)).values {
			if v, ok := decoded.value.(V); ok && decoded.valid && !yield(decoded.key, v) {
				return
			}
		}
	}
}

// all ranges over the valid values, grouped by resource.
func (t *table[V]) all(img *Image) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, row := range img.rowsOf(t.kind) {
			for _, decoded := range row.values {
				if v, ok := decoded.value.(V); ok && decoded.valid && !yield(v) {
					return
				}
			}
		}
	}
}

// set returns the record that stores a value.
func (t *table[V]) set(name, key string, v V) ConfigRecord {
	return ConfigRecord{t.kind.named(name), key, new(t.encode(v))}
}

// remove returns the record that removes a value.
func (t *table[V]) remove(name, key string) ConfigRecord {
	return ConfigRecord{Resource: t.kind.named(name), Key: key}
}

// anyTable is a table of any type of value.
type anyTable interface {
	// decodeOwn decodes a config, if it belongs to the table.
	decodeOwn(resourceType, storedConfig) (_ decodedConfig, own bool)
}

func (t *table[V]) decodeOwn(kind resourceType, c storedConfig) (_ decodedConfig, own bool) {
	if kind != t.kind || t.holds != nil && !t.holds(c.name, c.key) {
		return decodedConfig{}, false
	}
	v, valid := t.decode(c)
	return decodedConfig{c.key, v, valid}, true
}

// appendDecoded appends the value of a config, unless it is plain text that belongs to no table.
func appendDecoded(values []decodedConfig, kind resourceType, c storedConfig) []decodedConfig {
	for _, t := range tables {
		if decoded, own := t.decodeOwn(kind, c); own {
			return append(values, decoded)
		}
	}
	return values
}

// UndecodableConfig names a stored value that this version can't decode. It omits the value, which may be a secret.
type UndecodableConfig struct {
	Resource ConfigResource
	Key      string
}

// NewlyUndecodable returns the values that can't be decoded, and that the previous image didn't have. d is the delta
// between the two images.
func (i *Image) NewlyUndecodable(previous *Image, d Delta) (found []UndecodableConfig) {
	for _, r := range d.Configs {
		row := i.configs.row(r)
		for _, decoded := range row.values {
			if decoded.valid {
				continue
			}
			if text, had := previous.Configs(r)[decoded.key]; !had || text != row.texts[decoded.key] {
				found = append(found, UndecodableConfig{r, decoded.key})
			}
		}
	}
	return found
}

// The parts of names, keys and codecs that several tables share.

func hasKey(wanted string) func(name, key string) bool {
	return func(_, key string) bool { return key == wanted }
}

// numberKey returns the key for a node ID or a partition.
func numberKey(n int32) string { return strconv.Itoa(int(n)) }

func encodeID[ID ~[16]byte](id ID) string {
	bytes := [16]byte(id)
	return hex.EncodeToString(bytes[:])
}

func parseID(text string) (id [16]byte, ok bool) {
	bytes, err := hex.DecodeString(text)
	if err != nil || len(bytes) != len(id) {
		return id, false
	}
	return [16]byte(bytes), true
}

func decodeID(c storedConfig) ([16]byte, bool) { return parseID(c.text) }

func encodeInt64(n int64) string { return strconv.FormatInt(n, 10) }

func decodeInt64(c storedConfig) (int64, bool) {
	n, err := strconv.ParseInt(c.text, 10, 64)
	if err != nil {
		return 0, false
	}
	return n, true
}

func parseInt32(text string) (int32, bool) {
	n, err := strconv.ParseInt(text, 10, 32)
	return int32(n), err == nil
}

func encodeJSON[V any](v V) string {
	text, _ := json.Marshal(v) // the stored types have no floats or other values for which this can fail
	return string(text)
}

func decodeJSON[V any](c storedConfig) (V, bool) {
	var v V
	err := json.Unmarshal([]byte(c.text), &v)
	return v, err == nil
}
