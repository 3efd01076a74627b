package sim

import "github.com/kbroker/kbroker/storage/vfs"

// holdFiles simulates a virus scanner on Windows until the healing phase starts: it keeps random files of the
// partitions open for a few seconds each. That must not take any log offline.
func (w *world) holdFiles() {
	if w.Healing {
		return
	}
	w.After(w.Between(0, 100*millisecond), "scanner", w.holdFiles)
	b := w.broker
	if b == nil || b.Dead || len(b.names) == 0 {
		return
	}
	l := b.logs[b.names[w.Rand.IntN(len(b.names))]]
	if vfs.InUse(l.Err()) {
		w.Broken("Online", "%v", l.Err())
	}
	files, _ := b.fs.ReadDir(l.Dir()) // a log has no directory before its first write
	if len(files) == 0 {
		return
	}
	name := l.Dir() + "/" + files[w.Rand.IntN(len(files))].Name()
	if release, err := b.fs.Hold(name); err == nil {
		w.Note("another program opens %s", name)
		w.After(w.Between(0, 4*second), "scanner closes a file", release)
	}
}
