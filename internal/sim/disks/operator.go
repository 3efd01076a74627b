package disks

import (
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// disk is the directory that holds a disk's contents while it isn't mounted.
type disk string

// metadataDirName is the directory of the metadata log.
const metadataDirName = "__cluster_metadata-0"

// machine is the correct disk configuration of the broker.
type machine struct {
	data []disk
	// metadata is the disk with the metadata log: the first data disk, or a dedicated one.
	metadata disk
}

// settings is the disk configuration of one startup.
type settings struct {
	machine
	// mistaken is set if the configuration is wrong.
	mistaken bool
}

// backup is a copy of all disks of a stopped broker.
type backup struct {
	machine
	truth truth
	// overtaken is set if the broker has run with more than one disk since the backup.
	overtaken bool
}

func (m machine) all() []disk {
	if slices.Contains(m.data, m.metadata) {
		return m.data
	}
	return append(slices.Clone(m.data), m.metadata)
}

func (w *world) settings() settings {
	return settings{machine: machine{slices.Clone(w.data), w.metadata}}
}

func (w *world) newDisk() disk {
	d := disk(w.name("/shelf/disk"))
	w.must(vfs.MakeDurableDir(w.fs, string(d)))
	return d
}

// resetDisks gives the broker n empty disks.
func (w *world) resetDisks(n int) {
	w.data, w.truth, w.backup = nil, truth{}, nil
	for range n {
		w.data = append(w.data, w.newDisk())
	}
	w.metadata = w.data[0]
}

// operate changes something while the broker is down, and returns the settings of the next startup.
func (w *world) operate() settings {
	changes := []func(*settings) string{w.addDisk, w.reorder, w.moveMetadata, w.takeBackup, w.takeBackup, w.restore,
		w.restore, w.wipeDisks, w.loseDisk, w.putFirst, w.setMetadataDir, w.omitDisk, w.omitDisk, w.unmount, w.unmount,
		w.mountForeignDisk, w.restoreMetadata}
	for {
		s := w.settings()
		if what := changes[w.rand.IntN(len(changes))](&s); what != "" {
			w.count(what)
			return s
		}
	}
}

// Each of the following changes returns its name, or "" if it isn't possible now.

func (w *world) addDisk(s *settings) string {
	w.data = append(w.data, w.newDisk())
	*s = w.settings()
	return "a disk is added"
}

func (w *world) reorder(s *settings) string {
	if slices.Contains(s.data, s.metadata) {
		slices.Reverse(s.data[1:])
	} else {
		slices.Reverse(s.data)
	}
	return "the order changes"
}

func (w *world) moveMetadata(s *settings) string {
	to := w.newDisk()
	w.move(path.Join(string(w.metadata), metadataDirName), path.Join(string(to), metadataDirName))
	w.metadata = to
	*s = w.settings()
	return "the metadata are moved"
}

func (w *world) takeBackup(*settings) string {
	w.backup = &backup{machine: w.copyMachine(w.machine), truth: w.truth.clone()}
	return "a backup is made"
}

func (w *world) restore(s *settings) string {
	if w.backup == nil {
		return ""
	}
	w.machine, w.truth, w.backup.overtaken = w.copyMachine(w.backup.machine), w.backup.truth.clone(), false
	*s = w.settings()
	return "the backup is restored"
}

func (w *world) wipeDisks(s *settings) string {
	w.resetDisks(len(w.data))
	*s = w.settings()
	return "all data are gone"
}

// loseDisk removes a disk without metadata, or replaces it with an empty one.
func (w *world) loseDisk(s *settings) string {
	i := w.rand.IntN(len(w.data))
	if w.data[i] == w.metadata {
		return ""
	}
	for tp := range w.truth {
		if _, err := w.fs.Stat(path.Join(string(w.data[i]), tp.String())); err == nil {
			w.truth[tp] = nil
		}
	}
	w.data[i] = w.newDisk()
	if len(w.data) > 1 && w.chance(0.5) {
		w.data = slices.Delete(w.data, i, i+1)
	}
	*s = w.settings()
	return "a disk is lost"
}

func (w *world) putFirst(s *settings) string {
	if s.data[0] != s.metadata {
		return ""
	}
	if len(s.data) > 1 && w.chance(0.5) {
		slices.Reverse(s.data)
	} else {
		s.data = slices.Insert(s.data, 0, w.newDisk())
	}
	s.metadata, s.mistaken = s.data[0], true
	return "another disk is the first"
}

func (w *world) setMetadataDir(s *settings) string {
	s.metadata, s.mistaken = w.newDisk(), true
	return "metadata.log.dir is set"
}

func (w *world) omitDisk(s *settings) string {
	if len(s.data) == 1 {
		return ""
	}
	i := w.rand.IntN(len(s.data))
	first := s.data[i] == s.metadata
	s.data, s.mistaken = slices.Delete(s.data, i, i+1), true
	if first {
		s.metadata = s.data[0]
	}
	return "a disk is left out"
}

func (w *world) unmount(s *settings) string {
	// Skip a broker with one disk: no other disk would be left to reveal the mistake.
	if len(s.all()) == 1 {
		return ""
	}
	w.exchange(s, s.all()[w.rand.IntN(len(s.all()))], w.newDisk())
	return "a disk isn't mounted"
}

func (w *world) mountForeignDisk(s *settings) string {
	d := s.data[w.rand.IntN(len(s.data))]
	if d == s.metadata {
		return ""
	}
	w.exchange(s, d, w.copyDisk(w.foreignDisk))
	return "another broker's disk is mounted"
}

func (w *world) restoreMetadata(s *settings) string {
	if w.backup == nil || !w.backup.overtaken || len(s.all()) == 1 {
		return ""
	}
	if _, err := w.fs.Stat(path.Join(string(w.backup.metadata), dirs.StartsFile)); err != nil {
		// The backup is of a broker with a single disk, which looks like a disk that the metadata was moved to.
		return ""
	}
	if slices.Contains(w.backup.data, w.backup.metadata) && !slices.Contains(w.data, w.metadata) {
		return "" // the metadata has moved since, so that disk would be mounted twice
	}
	w.exchange(s, s.metadata, w.copyDisk(w.backup.metadata))
	return "only the metadata are restored"
}

// exchange mounts a disk in the place of another, by mistake.
func (w *world) exchange(s *settings, right, wrong disk) {
	if i := slices.Index(s.data, right); i >= 0 {
		s.data[i] = wrong
	}
	if s.metadata == right {
		s.metadata = wrong
	}
	s.mistaken = true
}

// keep adds to the machine the disks on which a misconfigured startup has placed partitions, as an operator would.
func (w *world) keep(s settings) {
	for _, d := range s.data {
		inv, err := dirs.ReadInventory(w.fs, string(d))
		if w.must(err) && !slices.Contains(w.data, d) && slices.ContainsFunc(inv.Partitions, w.exists) {
			w.data = append(w.data, d)
		}
	}
}

// replaceObsolete follows the error's advice for a disk that returns with only deleted topics. Such a disk is
// indistinguishable from another broker's, so it is replaced with an empty one. It returns false for any other error.
func (w *world) replaceObsolete(s settings, l dirs.Layout, rejection error) bool {
	for i, dir := range l.Data {
		if !strings.Contains(rejection.Error(), dir+" wasn't a data directory at the previous startup") {
			continue
		}
		inv, err := dirs.ReadInventory(w.fs, dir)
		if w.must(err) && s.data[i] != s.metadata && !slices.ContainsFunc(inv.Partitions, w.exists) {
			w.data[slices.Index(w.data, s.data[i])] = w.newDisk()
			return true
		}
	}
	return false
}

// exists reports whether a log belongs to a topic that the broker must have.
func (w *world) exists(l dirs.StoredLog) bool {
	_, ok := w.truth[l.TP]
	return ok
}

// mount mounts the disks at new paths. The returned function unmounts them.
func (w *world) mount(s settings) (l dirs.Layout, unmount func()) {
	at := map[disk]string{}
	for _, d := range s.all() {
		at[d] = w.name("/mnt/point")
		w.move(string(d), at[d])
	}
	l = dirs.Layout{FS: w.fs, Metadata: at[s.metadata]}
	for _, d := range s.data {
		l.Data = append(l.Data, at[d])
	}
	return l, func() {
		for _, d := range s.all() {
			w.move(at[d], string(d))
		}
	}
}

func (w *world) move(from, to string) {
	w.must(vfs.MakeDurableDir(w.fs, path.Dir(to)))
	w.must(w.fs.Rename(from, to))
	w.must(w.fs.SyncDir(path.Dir(to)))
	w.must(w.fs.SyncDir(path.Dir(from)))
}

func (w *world) copyMachine(m machine) (c machine) {
	for _, d := range m.all() {
		to := w.copyDisk(d)
		if slices.Contains(m.data, d) {
			c.data = append(c.data, to)
		}
		if d == m.metadata {
			c.metadata = to
		}
	}
	return c
}

func (w *world) copyDisk(d disk) disk {
	to := w.newDisk()
	w.copyDir(string(d), string(to))
	return to
}

func (w *world) copyDir(from, to string) {
	const maxFile = 1 << 20
	entries, err := w.fs.ReadDir(from)
	w.must(err)
	for _, e := range entries {
		if e.IsDir() {
			w.copyDir(path.Join(from, e.Name()), path.Join(to, e.Name()))
		} else if b, err := vfs.ReadFile(w.fs, path.Join(from, e.Name()), maxFile); w.must(err) {
			w.must(vfs.ReplaceFile(w.fs, to, e.Name(), b))
		}
	}
}
