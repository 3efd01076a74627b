package vfs

import (
	"path"
	"path/filepath"
)

// Path converts a path of the operating system to the form that FS takes, and cleans it. Package path can be used on
// the result. For that reason a Windows volume name keeps its backslashes, as in \\server\share/data: path.Clean would
// turn //server/share into a directory on the current drive. A volume name on its own means the volume's root.
func Path(name string) string {
	if name != "" && name == filepath.VolumeName(name) {
		name += "/"
	}
	return path.Clean(Slashed(filepath.Clean(name)))
}

// Slashed is Path without the cleaning.
func Slashed(name string) string {
	volume := filepath.VolumeName(name)
	return volume + filepath.ToSlash(name[len(volume):])
}
