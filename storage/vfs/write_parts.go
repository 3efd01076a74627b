package vfs

// WriteParts writes the slices one after another, starting at position off. It uses a single system call if the
// operating system supports vectored writes. It returns how many bytes were written.
func WriteParts(f File, parts [][]byte, off int64) (n int, err error) {
	if file, ok := f.(osFile); ok && len(parts) > 1 {
		if n, err = file.writeParts(parts, off); err != nil {
			return n, err
		}
	}
	skip := n // bytes already written; the rest is written part by part
	for _, p := range parts {
		if skip >= len(p) {
			skip -= len(p)
			continue
		}
		m, err := f.WriteAt(p[skip:], off+int64(n))
		n, skip = n+m, 0
		if err != nil {
			return n, err
		}
	}
	return n, nil
}
