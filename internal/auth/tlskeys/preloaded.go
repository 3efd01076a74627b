package tlskeys

import (
	"errors"
	"io/fs"
	"strings"
)

// separator separates the parts of a preloaded location: the path, an error and the content. No path has this byte, and
// Go makes no system call with it.
const separator = "\x00"

// missingContent follows an error which says that the file doesn't exist.
const missingContent = "missing"

// missingFileError is the text of an error that was fs.ErrNotExist.
type missingFileError string

func (e missingFileError) Error() string { return string(e) }
func (missingFileError) Unwrap() error   { return fs.ErrNotExist }

// Preloaded returns a value for KeystoreLocation or TruststoreLocation that has the result of read, so that the host's
// file system isn't asked for the path. An empty path stays empty.
func Preloaded(path string, read func(path string) ([]byte, error)) string {
	if path == "" {
		return ""
	}
	content, err := read(path)
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	if errors.Is(err, fs.ErrNotExist) {
		content = []byte(missingContent)
	}
	return strings.Join([]string{strings.ReplaceAll(path, separator, ""), problem, string(content)}, separator)
}

// loadStore returns the content and the path of the store at a location, which may be preloaded.
func loadStore(setting, location string) (content []byte, path string, err error) {
	path, result, isPreloaded := strings.Cut(location, separator)
	if !isPreloaded {
		content, err = readStore(setting, path)
		return content, path, err
	}
	problem, text, _ := strings.Cut(result, separator)
	if problem != "" && text == missingContent {
		return nil, path, fileError(setting, path, missingFileError(problem))
	}
	if problem != "" {
		return nil, path, fileError(setting, path, errors.New(problem))
	}
	return []byte(text), path, nil
}
