package native

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/protofiles"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

const (
	protoPathFlag = "--proto-path"
	// maxProtoFileBytes limits a --proto-file, which may be the descriptor set of a whole repository.
	maxProtoFileBytes = 128 << 20
)

// protoFlags are the flags for Protobuf records that have no schema ID.
type protoFlags struct {
	files, dirs []string
}

func (p *protoFlags) addFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&p.files, "proto-file", nil, "A .proto `FILE` or descriptor set that has the messages of --message "+
		"and --key-message, for records without a schema ID. Repeatable.")
	f.StringArrayVar(&p.dirs, "proto-path", nil, "Seek the imports of --proto-file in this `DIRECTORY`, before the "+
		"file's directory and its parents. Repeatable.")
}

// messages returns the messages with the given names. It returns nil for an empty name, and without --proto-file.
func (p *protoFlags) messages(keyName, valueName string) (key, value *protobuf.Message, err error) {
	if len(p.files) == 0 {
		if len(p.dirs) > 0 {
			return nil, nil, errors.New("--proto-path requires --proto-file")
		}
		return nil, nil, nil
	}
	set, err := p.load()
	if err != nil {
		return nil, nil, err
	}
	if keyName == "" && valueName == "" {
		return nil, nil, fmt.Errorf("--proto-file requires --message or --key-message. The messages are: %s", set)
	}

	find := func(part serde.Part, name string) (*protobuf.Message, error) {
		if name == "" {
			return nil, nil
		}
		m, err := set.Find(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", messageFlag(part), err)
		}
		return &m, nil
	}
	if value, err = find(serde.Value, valueName); err == nil {
		key, err = find(serde.Key, keyName)
	}
	return key, value, err
}

// load compiles the files.
func (p *protoFlags) load() (*protobuf.MessageSet, error) {
	dirs, err := protoDirs(p.dirs)
	if err != nil {
		return nil, err
	}
	set := new(protobuf.MessageSet)
	for _, typed := range p.files {
		files, err := loadProtoFile(typed, dirs)
		if err != nil {
			return nil, fmt.Errorf("--proto-file: %w", err)
		}
		for _, f := range files {
			if err := f.Compile(nil, protoPathFlag); err != nil {
				return nil, err
			}
			if err := set.Add(f.Path, f.Schema.Protobuf()); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Path, err)
			}
		}
	}
	return set, nil
}

// protoDirs returns the directories of --proto-path.
func protoDirs(typed []string) (dirs []string, err error) {
	for _, one := range typed {
		dir, err := config.Path(one)
		if err == nil {
			err = protofiles.CheckDir(dir)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", protoPathFlag, err)
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

func readImport(path string) (string, error) { return kafkaclient.ReadText(path, schema.MaxBytes) }

// loadProtoFile returns a .proto file, or the files of a descriptor set. Like protoc, it also seeks the file in dirs.
func loadProtoFile(typed string, dirs []string) (files []*protofiles.File, err error) {
	path, err := config.Path(typed)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		path = cmp.Or(protofiles.Find(dirs, path, ""), path)
	}
	content, err := kafkaclient.ReadFile(path, maxProtoFileBytes)
	if err != nil {
		return nil, err
	}
	parents, err := parentsOf(path)
	if err != nil {
		return nil, err
	}

	described, isSet := protobuf.SplitDescriptorSet(content)
	loader := protofiles.Loader{Dirs: slices.Concat(dirs, parents), Read: readImport, Described: described}
	if !isSet {
		source, err := text.Decode(content)
		if err != nil {
			return nil, fmt.Errorf("%s is neither a descriptor set nor .proto text in UTF-8", path)
		}
		f, err := loader.Load(path, source)
		return []*protofiles.File{f}, err
	}
	for _, name := range slices.Sorted(maps.Keys(described)) {
		f, err := loader.Import(name, path)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// parentsOf returns a file's directory and the directories above it, the nearest first.
func parentsOf(file string) (dirs []string, err error) {
	path, err := filepath.Abs(file)
	for ; filepath.Dir(path) != path; path = filepath.Dir(path) {
		dirs = append(dirs, filepath.Dir(path))
	}
	return dirs, err
}

// encodeMessage encodes a key or value without a schema ID. It keeps the bytes of an export whose decoded JSON wasn't
// edited, because they may have fields that the message doesn't declare.
func encodeMessage(m *protobuf.Message, given jsonrecord.Part) ([]byte, error) {
	if given.Decoded == nil {
		return m.FromJSON(given.Data, true)
	}
	original, _, mismatch := m.ToJSON(given.Data, protobuf.Written)
	if mismatch == nil && bytes.Equal(original, given.Decoded) {
		return given.Data, nil
	}

	data, err := m.FromJSON(given.Decoded, true)
	if err != nil || mismatch != nil {
		return data, err
	}
	// The JSON may only be formatted differently.
	if unedited, err := m.FromJSON(original, true); err == nil && bytes.Equal(unedited, data) {
		return given.Data, nil
	}
	return data, nil
}
