package testcontainers

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

// maxArchiveBytes limits an archive, and all that are saved for the engine. It leaves room for their padding.
const maxArchiveBytes = 2 * shell.MaxBytes

var errTooLarge = errorf(http.StatusRequestEntityTooLarge, "kbroker: %v", shell.ErrFull)

// copyArchive adds the files of a tar archive to the container.
func copyArchive(_ http.ResponseWriter, r *http.Request, c *container) error {
	body, err := readBody(r, maxArchiveBytes)
	if err != nil {
		return err
	}
	files, err := unpack(body, r.URL.Query().Get("path"), shell.MaxBytes)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.status == removed || c.idInEngine() != "" { // another request came first
		return notFound(c.id)
	}
	if c.files.Add(files) != nil {
		return errTooLarge
	}
	if c.run != nil {
		c.run.changed.Broadcast()
	}
	return c.prepare(saved(r, body))
}

// sendArchive responds with a tar archive of one of the container's files or directories.
func sendArchive(w http.ResponseWriter, r *http.Request, c *container) error {
	root := path.Join("/", r.URL.Query().Get("path"))
	c.mu.Lock()
	tree := c.files.Tree(root)
	c.mu.Unlock()
	if len(tree) == 0 {
		return errorf(http.StatusNotFound, "Could not find the file %s in container %s. kbroker has only the files that "+
			"the test has copied or written", root, c.id)
	}

	info := tree[root].Info(root)
	stat, _ := json.Marshal(object{"name": info.Name(), "size": info.Size(), "mode": info.Mode(), "mtime": c.createdAt})
	w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(stat))
	w.Header().Set("Content-Type", "application/x-tar")

	// Writing fails only if the client is gone.
	archive := tar.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		header, _ := tar.FileInfoHeader(tree[name].Info(name), "")
		header.Name, header.ModTime = strings.TrimPrefix(name[len(path.Dir(root)):], "/"), c.createdAt
		_ = archive.WriteHeader(header)
		_, _ = archive.Write(tree[name].Content)
	}
	_ = archive.Close()
	return nil
}

// prepare saves a request if the engine may need it.
func (c *container) prepare(r request) error {
	if c.status != created || c.server.engine == nil {
		return nil
	}
	if c.preparedBytes += len(r.body); c.preparedBytes > maxArchiveBytes {
		return errTooLarge
	}
	c.preparations = append(c.preparations, r)
	return nil
}

// unpack returns the files of an archive by their paths below a directory. A link becomes an empty file.
func unpack(archive []byte, directory string, limit int64) (map[string]shell.File, error) {
	var stream io.Reader = bytes.NewReader(archive)
	if uncompressed, err := gzip.NewReader(bytes.NewReader(archive)); err == nil {
		stream = uncompressed
	}

	files := map[string]shell.File{}
	entries := tar.NewReader(stream)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, errorf(http.StatusBadRequest, "invalid archive: %v", err)
		}
		name, file := path.Join("/", directory, header.Name), shell.Directory()
		if limit -= file.Size(name); header.Size > limit {
			return nil, errTooLarge
		}
		if header.Typeflag != tar.TypeDir {
			file = shell.File{Mode: header.FileInfo().Mode().Perm()}
			if file.Content, err = io.ReadAll(entries); err != nil {
				return nil, errorf(http.StatusBadRequest, "invalid archive: %v", err)
			}
		}
		files[name], limit = file, limit-int64(len(file.Content))
	}
}
