// Package statefile defines the snapshot file format, which stores all data of a cluster's brokers in one file.
//
// A snapshot is a tar archive, so tar can list and unpack it, and Kafka's tools can read the unpacked logs:
//
//	kbroker-snapshot.json    the header; always the first 1024 bytes of the file
//	1/metadata               broker 1: the cluster's metadata, as metadata.Image.EncodeSnapshot writes it
//	1/logs/orders-0/...      its partition directories, in Kafka's formats
//	1/logs/...-checkpoint    its checkpoints, in Kafka's formats
//	1/remote/...             the cluster's objects in tiered storage, only with the first broker
//	2/metadata               the same for the cluster's other brokers
//
// The JSON document is padded with spaces:
//
//	{"version": 1,           2 if it has objects; other versions are rejected
//	 "bytes": 10485760,      the file's size
//	 "crc32c": 3735928559,   CRC-32C of everything after the first 1024 bytes
//	 "program": "1.4.0"}     the version of kbroker that wrote it
//
// Decode rejects a file that is corrupt, truncated, too large or of a newer format. It does not trust the sizes that a
// file declares, and allocates memory only for bytes that are present.
package statefile

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage/dirs"
)

const (
	// MaxBytes is the maximum size of a snapshot.
	MaxBytes = 1 << 30
	// A snapshot is written as baseVersion, which all releases can read, unless it contains tiered storage objects.
	baseVersion, version = 1, 2

	headerName  = "kbroker-snapshot.json"
	headerBytes = 512 // size of the JSON document, including padding
	bodyStart   = 2 * headerBytes
	metadata    = "metadata"
	logs        = "logs/"
	remote      = "remote/"
)

// Errors of Decode.
var (
	ErrNotSnapshot = errors.New("not a kbroker snapshot")
	ErrCorrupt     = errors.New("the snapshot is corrupt")
	ErrNewer       = errors.New("the snapshot was written by a newer version of kbroker")
	errTooLarge    = fmt.Errorf("the snapshot is larger than %d bytes", MaxBytes)
)

// Broker is the data of one broker.
type Broker struct {
	NodeID int32
	// Metadata is an encoded metadata.Image.
	Metadata []byte
	Files    []dirs.StoredFile
	// Objects holds the objects in tiered storage.
	Objects []dirs.StoredFile
}

// Size returns the total size of the broker's files.
func (b *Broker) Size() (bytes int64) {
	for _, f := range b.Files {
		bytes += int64(len(f.Bytes))
	}
	return bytes
}

type header struct {
	Version int    `json:"version"`
	Bytes   int64  `json:"bytes"`
	CRC     uint32 `json:"crc32c"`
	Program string `json:"program"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EntryBytes returns how many bytes a file of that size takes in a snapshot, at most: tar adds a header and padding.
func EntryBytes(size int64) int64 { return size + 2*512 }

// Encode returns the snapshot file. program is the version of kbroker that writes it.
func Encode(brokers []Broker, program string) ([]byte, error) {
	size, format := int64(bodyStart+2*headerBytes), baseVersion
	for _, b := range brokers {
		size += int64(len(b.Metadata)) + 3*512
		for _, f := range b.Files {
			size += EntryBytes(int64(len(f.Bytes)))
		}
		for _, f := range b.Objects {
			// The size estimate includes the extended tar header that a long file name needs.
			size, format = size+int64(len(f.Bytes))+4*512, version
		}
	}
	if size > MaxBytes {
		return nil, errTooLarge
	}
	out := bytes.NewBuffer(make([]byte, 0, size))
	w := tar.NewWriter(out)
	add := func(name string, contents []byte) error {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(contents))}); err != nil {
			return err
		}
		_, err := w.Write(contents)
		return err
	}
	if err := add(headerName, make([]byte, headerBytes)); err != nil {
		return nil, err
	}
	for _, b := range brokers {
		node := strconv.Itoa(int(b.NodeID)) + "/"
		if err := add(node+metadata, b.Metadata); err != nil {
			return nil, err
		}
		for _, f := range b.Files {
			if err := add(node+logs+f.Name, f.Bytes); err != nil {
				return nil, err
			}
		}
		for _, f := range b.Objects {
			if err := add(node+remote+f.Name, f.Bytes); err != nil {
				return nil, err
			}
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	file := out.Bytes()
	document, err := json.Marshal(header{format, int64(len(file)), crc32.Checksum(file[bodyStart:], castagnoli), program})
	if err != nil {
		return nil, err
	}
	if len(document) >= headerBytes {
		return nil, fmt.Errorf("the kbroker version %q is too long for the snapshot header", program)
	}
	padded := file[headerBytes:bodyStart]
	copy(padded, document)
	for i := len(document); i < len(padded); i++ {
		padded[i] = ' '
	}
	padded[len(padded)-1] = '\n'
	return file, nil
}

// Decode is the inverse of Encode. The result shares the file's memory.
func Decode(file []byte) ([]Broker, error) {
	if len(file) > MaxBytes {
		return nil, errTooLarge
	}
	if len(file) < bodyStart {
		return nil, fmt.Errorf("%w: the file has only %d bytes", ErrNotSnapshot, len(file))
	}
	first, err := tar.NewReader(bytes.NewReader(file)).Next()
	if err != nil || first.Name != headerName || first.Size != headerBytes {
		return nil, ErrNotSnapshot
	}
	var a header
	if err := json.Unmarshal(file[headerBytes:bodyStart], &a); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	switch {
	case a.Version > version:
		return nil, fmt.Errorf("%w: version %q wrote format %d, but this version supports up to %d", ErrNewer, a.Program,
			a.Version, version)
	case a.Version < baseVersion:
		return nil, fmt.Errorf("%w: its format version %d is invalid", ErrCorrupt, a.Version)
	case a.Bytes != int64(len(file)):
		return nil, fmt.Errorf("%w: it has %d bytes instead of %d", ErrCorrupt, len(file), a.Bytes)
	case a.CRC != crc32.Checksum(file[bodyStart:], castagnoli):
		return nil, fmt.Errorf("%w: its checksum is wrong", ErrCorrupt)
	}
	return brokersIn(file)
}

func brokersIn(file []byte) (brokers []Broker, err error) {
	in := bytes.NewReader(file[bodyStart:])
	for r := tar.NewReader(in); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		from := int64(len(file)) - int64(in.Len())
		if h.Size < 0 || h.Size > int64(in.Len()) || h.Typeflag != tar.TypeReg {
			return nil, fmt.Errorf("%w: invalid entry %q", ErrCorrupt, h.Name)
		}
		contents := file[from : from+h.Size : from+h.Size]

		node, name, _ := strings.Cut(h.Name, "/")
		id, err := strconv.ParseInt(node, 10, 32)
		switch {
		case err != nil || id < 0:
			return nil, fmt.Errorf("%w: invalid entry %q", ErrCorrupt, h.Name)
		case name == metadata:
			brokers = append(brokers, Broker{NodeID: int32(id), Metadata: contents})
			continue
		}

		name, isLog := strings.CutPrefix(name, logs)
		object, isObject := strings.CutPrefix(h.Name, node+"/"+remote)
		followsItsMetadata := len(brokers) > 0 && brokers[len(brokers)-1].NodeID == int32(id)
		validName := isObject || (isLog && isSafePath(name))
		if !followsItsMetadata || !validName {
			return nil, fmt.Errorf("%w: invalid entry %q", ErrCorrupt, h.Name)
		}
		b := &brokers[len(brokers)-1]
		if isObject {
			b.Objects = append(b.Objects, dirs.StoredFile{Name: object, Bytes: contents})
		} else {
			b.Files = append(b.Files, dirs.StoredFile{Name: name, Bytes: contents})
		}
	}
	if len(brokers) == 0 {
		return nil, fmt.Errorf("%w: it contains no brokers", ErrCorrupt)
	}
	return brokers, nil
}

// isSafePath reports whether a name stays in the directory that it is unpacked into: FILE or DIRECTORY/FILE.
func isSafePath(name string) bool {
	parts := strings.Split(name, "/")
	for _, p := range parts {
		if p == "" || p == "." || p == ".." || strings.ContainsAny(p, "\\\x00") {
			return false
		}
	}
	return len(parts) <= 2
}
