package dirs

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ErrCaseCollision means that two topics would share their directories. The controller doesn't create such topics on
// such a file system, but they can come from another broker, a snapshot, a backup or an import.
var ErrCaseCollision = errors.New("the names differ only in case, which the data directory's file system ignores")

// caseProbe is the temporary file of CheckTopicNames.
const caseProbe = "kbroker-case-probe"

// FoldsCase reports whether the file system of a locked directory ignores case in names.
func FoldsCase(fsys vfs.FS, dir string) bool { return vfs.FoldsCase(fsys, dir+"/"+lockFile) }

// CheckTopicNames returns ErrCaseCollision if the data directories can't store all the named topics. It writes a
// temporary file only if two names differ only in case.
func CheckTopicNames(fsys vfs.FS, dataDirs, topics []string) error {
	seen := map[string]string{metadataTopic: metadataTopic}
	for _, name := range topics {
		other, found := seen[strings.ToLower(name)]
		if found && other != name {
			return checkCaseSensitive(fsys, dataDirs, other, name)
		}
		seen[strings.ToLower(name)] = name
	}
	return nil
}

func checkCaseSensitive(fsys vfs.FS, dataDirs []string, topic, other string) error {
	for _, dir := range dataDirs {
		folds, err := probeCase(fsys, dir)
		if err != nil {
			return err
		}
		if folds {
			return fmt.Errorf("topics %s and %s can't both be stored in %s: %w. Use a case-sensitive file system, or leave "+
				"out one of the topics", topic, other, dir, ErrCaseCollision)
		}
	}
	return nil
}

// probeCase reports whether dir ignores case or, if it doesn't exist yet, whether the closest directory above it does.
func probeCase(fsys vfs.FS, dir string) (folds bool, err error) {
	probe := path.Join(dir, caseProbe)
	err = vfs.WriteFile(fsys, probe, nil, false)
	if errors.Is(err, fs.ErrNotExist) && path.Dir(dir) != dir {
		return probeCase(fsys, path.Dir(dir))
	}
	if err != nil {
		return false, err
	}
	folds = vfs.FoldsCase(fsys, probe)
	return folds, fsys.Remove(probe)
}

// FoldsCase reports whether the file system of any data directory ignores case in names.
func (m *Manager) FoldsCase() bool { return m.spellings != nil }

func folded(tp storage.TopicPartition) storage.TopicPartition {
	return storage.TopicPartition{Topic: strings.ToLower(tp.Topic), Partition: tp.Partition}
}

// indexSpellings fills Manager.spellings at startup, if a file system ignores case.
func (m *Manager) indexSpellings() {
	for _, d := range m.dirs {
		if m.spellings == nil && FoldsCase(m.cfg.FS, d.path) {
			m.spellings = map[storage.TopicPartition]string{}
		}
	}
	if m.spellings != nil {
		for _, stored := range m.Existing() {
			m.spellings[folded(stored.TP)] = stored.TP.Topic
		}
	}
}

// claimSpelling records that a partition is being opened. It fails if the partition is new and would share the
// directory of another one. The caller holds mu.
func (m *Manager) claimSpelling(tp storage.TopicPartition) error {
	held.Check(&m.mu)
	if m.spellings == nil {
		return nil
	}
	other := storage.TopicPartition{Topic: m.spellings[folded(tp)], Partition: tp.Partition}
	if folded(tp).Topic == metadataTopic {
		other.Topic = metadataTopic
	}
	if other != tp && !m.has(tp) && (m.has(other) || other.Topic == metadataTopic) {
		return fmt.Errorf("%w: partition %v can't be stored beside %v: %w. Delete one of the topics", storage.ErrStorage, tp,
			other, ErrCaseCollision)
	}
	m.spellings[folded(tp)] = tp.Topic
	return nil
}

// releaseSpelling forgets a deleted partition. The caller holds mu.
func (m *Manager) releaseSpelling(tp storage.TopicPartition) {
	held.Check(&m.mu)
	if m.spellings[folded(tp)] == tp.Topic {
		delete(m.spellings, folded(tp))
	}
}

// has reports whether a partition is stored or being opened. The caller holds mu.
func (m *Manager) has(tp storage.TopicPartition) bool {
	for _, d := range m.dirs {
		if _, ok := d.stored[tp]; ok {
			return true
		}
	}
	return m.logs[tp] != nil
}
