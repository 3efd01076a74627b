package native

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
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
	set, skipped, err := p.load()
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
		if err := cmp.Or(skipped.check(name, m, err), err); err != nil {
			return nil, fmt.Errorf("%s: %w", messageFlag(part), err)
		}
		return &m, nil
	}
	if value, err = find(serde.Value, valueName); err == nil {
		key, err = find(serde.Key, keyName)
	}
	return key, value, err
}

// skippedMessages has, by full name, why messages of descriptor sets are unavailable.
type skippedMessages map[string]error

// check returns an error if a name may mean a skipped message. found and findErr are the result among the others.
func (s skippedMessages) check(name string, found protobuf.Message, findErr error) error {
	name = strings.TrimPrefix(name, ".")
	if findErr == nil && found.Name() == name {
		return nil
	}
	for _, full := range slices.Sorted(maps.Keys(s)) {
		if full == name || strings.HasSuffix(full, "."+name) {
			return fmt.Errorf("%s is unavailable: %w", full, s[full])
		}
	}
	return nil
}

// load compiles the files. It skips the files of descriptor sets that need an unsupported edition.
func (p *protoFlags) load() (*protobuf.MessageSet, skippedMessages, error) {
	dirs, err := protoDirs(p.dirs)
	if err != nil {
		return nil, nil, err
	}
	inputs, ofAllSets := make([]protoInput, len(p.files)), map[string]string{}
	for i, typed := range p.files {
		if inputs[i], err = readProtoFile(typed, dirs); err != nil {
			return nil, nil, fmt.Errorf("--proto-file: %w", err)
		}
		maps.Copy(ofAllSets, inputs[i].described)
	}

	set, skipped := new(protobuf.MessageSet), skippedMessages{}
	for _, in := range inputs {
		files, err := in.compile(dirs, ofAllSets, skipped)
		if err != nil {
			return nil, nil, fmt.Errorf("--proto-file: %w", err)
		}
		for _, f := range files {
			if err := set.Add(f.Path, f.Schema.Protobuf()); err != nil {
				return nil, nil, fmt.Errorf("%s: %w", f.Path, err)
			}
		}
	}
	return set, skipped, nil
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

// protoInput is the content of a --proto-file.
type protoInput struct {
	path   string
	source string
	// described holds the files of a descriptor set by their names. It is nil for a .proto file.
	described map[string]string
}

// readProtoFile reads a .proto file or a descriptor set. Like protoc, it also seeks the file in dirs.
func readProtoFile(typed string, dirs []string) (in protoInput, err error) {
	if in.path, err = config.Path(typed); err != nil {
		return in, err
	}
	if _, err := os.Stat(in.path); errors.Is(err, fs.ErrNotExist) {
		in.path = cmp.Or(protofiles.Find(dirs, in.path, ""), in.path)
	}
	content, err := kafkaclient.ReadFile(in.path, maxProtoFileBytes)
	if err != nil {
		return in, err
	}

	var isSet bool
	if in.described, isSet = protobuf.SplitDescriptorSet(content); isSet {
		return in, nil
	}
	if in.source, err = text.Decode(content); err != nil {
		return in, fmt.Errorf("%s is neither a descriptor set nor .proto text in UTF-8", in.path)
	}
	return in, nil
}

// compile returns the .proto file, or the files of the descriptor set. ofAllSets holds the files of all descriptor
// sets, because a build may write a set for each module, without its imports.
func (in protoInput) compile(dirs []string, ofAllSets map[string]string, skipped skippedMessages) (
	files []*protofiles.File, err error) {
	parents, err := parentsOf(in.path)
	if err != nil {
		return nil, err
	}
	loader := protofiles.Loader{Dirs: slices.Concat(dirs, parents), Read: readImport, Described: maps.Clone(ofAllSets),
		SkipsEditions: true}
	maps.Copy(loader.Described, in.described)
	if in.described == nil {
		f, err := loader.Load(in.path, in.source)
		if err != nil {
			return nil, err
		}
		return []*protofiles.File{f}, f.Compile(nil, protoPathFlag)
	}
	for _, name := range slices.Sorted(maps.Keys(in.described)) {
		f, err := loader.Import(name, in.path)
		if err == nil {
			err = f.Compile(nil, protoPathFlag)
		}
		switch {
		case protofiles.IsUnsupported(err):
			for _, message := range protobuf.MessageNames(in.described[name]) {
				skipped[message] = err
			}
		case err != nil:
			return nil, err
		default:
			files = append(files, f)
		}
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
