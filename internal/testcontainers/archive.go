package testcontainers

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
)

// maxCopiedBytes limits what a client copies to one container, counted both packed and unpacked.
const maxCopiedBytes = 256 << 20

var errTooLarge = errorf(http.StatusRequestEntityTooLarge, "kbroker: a Kafka container holds at most %d MiB of files",
	maxCopiedBytes>>20)

// copyArchive adds the files of a tar archive to the container.
func copyArchive(_ http.ResponseWriter, r *http.Request, c *container) error {
	body, err := readBody(r, maxCopiedBytes)
	if err != nil {
		return err
	}
	files, size, err := unpack(body, r.URL.Query().Get("path"), maxCopiedBytes)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.status == removed || c.idInEngine() != "" { // another request came first
		return notFound(c.id)
	}
	if err := c.prepare(saved(r, body), size); err != nil {
		return err
	}
	maps.Copy(c.files, files)
	c.advance()
	return nil
}

// prepare charges a request and its files to the container, and saves the request if the engine may need it.
func (c *container) prepare(r request, fileBytes int64) error {
	size := int64(len(r.body)) + fileBytes
	if c.copiedBytes+size > maxCopiedBytes {
		return errTooLarge
	}
	c.copiedBytes += size
	if c.status == created && c.server.engine != nil {
		c.preparations = append(c.preparations, r)
	}
	return nil
}

// unpack returns the files of an archive by their paths below a directory, and the size of the uncompressed archive.
// A link becomes an empty file.
func unpack(archive []byte, directory string, limit int64) (files map[string][]byte, size int64, _ error) {
	var stream io.Reader = bytes.NewReader(archive)
	if uncompressed, err := gzip.NewReader(bytes.NewReader(archive)); err == nil {
		stream = uncompressed
	}

	const headerBytes = 512
	files = map[string][]byte{}
	entries := tar.NewReader(stream)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return files, size, nil
		}
		if err != nil {
			return nil, 0, errorf(http.StatusBadRequest, "invalid archive: %v", err)
		}
		size += headerBytes + int64(len(header.Name))
		if header.Size > limit-size {
			return nil, 0, errTooLarge
		}
		content, err := io.ReadAll(entries)
		if err != nil {
			return nil, 0, errorf(http.StatusBadRequest, "invalid archive: %v", err)
		}
		size += int64(len(content))
		if header.Typeflag != tar.TypeDir {
			files[path.Join("/", directory, header.Name)] = content
		}
	}
}
