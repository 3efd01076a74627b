package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// shareAll allows a file to be renamed, replaced and removed while it is open, as on other systems. os.OpenFile doesn't
// set FILE_SHARE_DELETE.
const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE

func openFile(name string, flag int) (*os.File, error) {
	long, err := verbatim(name)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	access := uint32(windows.GENERIC_READ)
	if flag&(os.O_RDWR|os.O_WRONLY|os.O_CREATE|os.O_TRUNC) != 0 {
		access |= windows.GENERIC_WRITE
	}
	how := uint32(windows.OPEN_EXISTING)
	switch {
	case flag&(os.O_CREATE|os.O_EXCL) == os.O_CREATE|os.O_EXCL:
		how = windows.CREATE_NEW
	case flag&os.O_CREATE != 0:
		how = windows.OPEN_ALWAYS
	}
	var h windows.Handle
	if err := retryWhileInUse(func() (err error) {
		h, err = windows.CreateFile(long, access, shareAll, nil, how, windows.FILE_ATTRIBUTE_NORMAL, 0)
		return err
	}); err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	f := os.NewFile(uintptr(h), name)
	if flag&os.O_TRUNC != 0 {
		if err := f.Truncate(0); err != nil {
			_ = f.Close()
			return nil, err
		}
	}
	return f, nil
}

// maxInUseBackoff caps the backoff while another program has a file open. The backoff doubles with each attempt.
const maxInUseBackoff = 512 * time.Millisecond

// retryWhileInUse calls do, and retries for about a second while another program, such as a virus scanner, has the file
// open without sharing it.
func retryWhileInUse(do func() error) error {
	for wait := time.Millisecond; ; wait *= 2 {
		err := do()
		if !errors.Is(err, windows.ERROR_SHARING_VIOLATION) || wait > maxInUseBackoff {
			return err
		}
		time.Sleep(wait)
	}
}

// openToDelete opens a file or directory with the right to rename and remove it. It fails if another program has the
// file open and doesn't share that right, and no program can open it in that way until the handle is closed.
func openToDelete(name string) (windows.Handle, error) {
	long, err := verbatim(name)
	if err != nil {
		return 0, err
	}
	return windows.CreateFile(long, windows.DELETE|windows.SYNCHRONIZE, shareAll, nil, windows.OPEN_EXISTING,
		windows.FILE_FLAG_BACKUP_SEMANTICS|windows.FILE_FLAG_OPEN_REPARSE_POINT, 0)
}

// reserve keeps the file open. On a file system where that would prevent our own changes, it only checks the file.
func (osFS) reserve(name string) (release func(), err error) {
	h, err := openToDelete(name)
	if err != nil {
		return nil, err
	}
	if !replacesOpenFiles(h) {
		return func() {}, windows.CloseHandle(h)
	}
	return func() { _ = windows.CloseHandle(h) }, nil
}

// replacesOpenFiles reports whether open files can be replaced and removed on the file system of h. That is so on NTFS,
// but not on FAT, on most network shares and under Wine.
func replacesOpenFiles(h windows.Handle) bool {
	const supportsPOSIXUnlinkRename = 0x400
	var flags uint32
	err := windows.GetVolumeInformationByHandle(h, nil, 0, nil, nil, &flags, nil, 0)
	return err == nil && flags&supportsPOSIXUnlinkRename != 0
}

func remove(name string) error {
	return retryWhileInUse(func() error {
		if removeOpen(name) == nil {
			return nil
		}
		return os.Remove(systemPath(name))
	})
}

// removeOpen removes a file so that its name can be reused at once, even if the file is still open. os.Remove does that
// only on later versions of Windows. Some file systems, such as FAT, don't support it.
func removeOpen(name string) error {
	h, err := openToDelete(name)
	if err != nil {
		return err
	}
	flags := uint32(windows.FILE_DISPOSITION_DELETE | windows.FILE_DISPOSITION_POSIX_SEMANTICS)
	err = windows.SetFileInformationByHandle(h, windows.FileDispositionInfoEx, (*byte)(unsafe.Pointer(&flags)),
		uint32(unsafe.Sizeof(flags)))
	return errors.Join(err, windows.CloseHandle(h))
}

func removeAll(name string) error {
	return retryWhileInUse(func() error {
		err := os.RemoveAll(systemPath(name))
		if errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
			// Some network file systems support only the older API, which os.Remove uses.
			return removeEach(systemPath(name))
		}
		return err
	})
}

// removeEach removes a directory and everything in it, one by one.
func removeEach(name string) error {
	if _, err := os.Readlink(name); err == nil {
		return os.Remove(name) // like os.RemoveAll, leave the link's target alone
	}
	entries, err := os.ReadDir(name)
	if err != nil {
		return err
	}
	for _, e := range entries {
		remove := os.Remove
		if e.IsDir() {
			remove = removeEach
		}
		if err := remove(filepath.Join(name, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Remove(name)
}

// systemPath converts a path to the form that must be passed to package os.
func systemPath(name string) string {
	p, err := verbatimPath(name)
	if err != nil {
		return name
	}
	return p
}

// verbatimPath adds the prefix \\?\ to a path, which turns off the path parsing of Windows. Such a path may have up to
// 32,767 characters, and may contain names that would otherwise refer to devices, like the directory con.orders-0.
func verbatimPath(name string) (string, error) {
	p := filepath.FromSlash(name)
	if p != "" && p == filepath.VolumeName(p) { // path.Dir("C:/data") is C:, which Windows takes for a working directory
		p += `\`
	}
	if strings.HasPrefix(p, `\\?\`) || strings.HasPrefix(p, `\\.\`) {
		return p, nil
	}
	if !filepath.IsAbs(p) { // filepath.Abs isn't used, because Windows would resolve device names
		if filepath.VolumeName(p) != "" || strings.HasPrefix(p, `\`) {
			return filepath.Abs(p)
		}
		dir, err := os.Getwd()
		if err != nil {
			return "", err
		}
		p = filepath.Join(dir, p)
	}
	p = filepath.Clean(p)
	if share, ok := strings.CutPrefix(p, `\\`); ok {
		return `\\?\UNC\` + share, nil
	}
	return `\\?\` + p, nil
}

func verbatim(name string) (*uint16, error) {
	p, err := verbatimPath(name)
	if err != nil {
		return nil, err
	}
	return windows.UTF16PtrFromString(p)
}

// renameInfo is FILE_RENAME_INFO with space for the longest path.
type renameInfo struct {
	flags      uint32
	root       windows.Handle
	nameLength uint32 // in bytes
	name       [windows.MAX_LONG_PATH]uint16
}

// rename renames a file, and, unlike MoveFileEx, can replace a target that is open. It falls back to MoveFileEx on file
// systems that don't support such a rename, such as FAT.
func rename(from, to string) error {
	err := retryWhileInUse(func() error { return renameOpen(from, to) })
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) || errors.Is(err, windows.ERROR_NOT_SUPPORTED) ||
		errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
		return retryWhileInUse(func() error { return os.Rename(systemPath(from), systemPath(to)) })
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func renameOpen(from, to string) error {
	target, err := verbatimPath(to)
	if err != nil {
		return err
	}
	target16, err := windows.UTF16FromString(target)
	if err != nil {
		return err
	}
	info := &renameInfo{flags: windows.FILE_RENAME_REPLACE_IF_EXISTS | windows.FILE_RENAME_POSIX_SEMANTICS}
	if len(target16) > len(info.name) {
		return windows.ERROR_FILENAME_EXCED_RANGE
	}
	info.nameLength = uint32(2 * (len(target16) - 1))
	copy(info.name[:], target16)
	h, err := openToDelete(from)
	if err != nil {
		return err
	}
	size := unsafe.Offsetof(info.name) + 2*uintptr(len(target16))
	err = windows.SetFileInformationByHandle(h, windows.FileRenameInfoEx, (*byte)(unsafe.Pointer(info)), uint32(size))
	if cerr := windows.CloseHandle(h); err == nil {
		err = cerr
	}
	return err
}

// inUse reports whether err means that a file is in use: either open files prevent a directory from being renamed, or
// another program has the file open without sharing it.
func inUse(err error) bool {
	return errors.Is(err, windows.ERROR_ACCESS_DENIED) || errors.Is(err, windows.ERROR_SHARING_VIOLATION) ||
		errors.Is(err, windows.ERROR_USER_MAPPED_FILE)
}

func syncData(f *os.File) error { return f.Sync() }

// syncDir flushes a directory. That needs a handle with write access.
func syncDir(name string) error {
	p, err := verbatim(name)
	if err != nil {
		return err
	}
	var h windows.Handle
	if err := retryWhileInUse(func() (err error) {
		h, err = windows.CreateFile(p, windows.GENERIC_READ|windows.GENERIC_WRITE, shareAll, nil, windows.OPEN_EXISTING,
			windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
		return err
	}); err != nil {
		return err
	}
	err = windows.FlushFileBuffers(h)
	if cerr := windows.CloseHandle(h); err == nil {
		err = cerr
	}
	return err
}

func lockFile(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// probeLock returns ErrLocked if another owner holds lockFile's lock.
func probeLock(f *os.File) error { return lockFile(f) }

func usage(name string) (total, free int64) {
	p, err := verbatim(name)
	if err != nil {
		return -1, -1
	}
	var avail, all uint64
	if err := windows.GetDiskFreeSpaceEx(p, &avail, &all, nil); err != nil {
		return -1, -1
	}
	return int64(all), int64(avail)
}
