// Package setup reads and applies the file of --setup, which declares topics with their records, schemas and ACLs.
//
// Applying a file only creates what is missing, and validates all of it first. Any number of brokers may apply the same
// file at once: registering a schema and creating an ACL are idempotent, and a topic's records are written only by the
// broker whose request created the topic.
package setup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/aclsyntax"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// With these limits and maxYAMLValues, reading a setup file and writing its records takes less than 2 GiB of memory.
const (
	// maxFileBytes limits the size of a setup file, and of each file that it names.
	maxFileBytes = 32 << 20
	// maxNamedBytes limits the named files together. A file counts each time that it is named.
	maxNamedBytes = 128 << 20
	// maxRecords limits the records of all topics together.
	maxRecords = 10_000_000
	// maxSchemas limits the entries of schemas, with their imports.
	maxSchemas = 100_000
)

var errTooLarge = fmt.Errorf("the file is larger than %d MiB", maxFileBytes>>20)

// File is a setup file, with the contents of the files that it names. Only its cache and hasRejected change.
type File struct {
	topics  []topic
	schemas []subjectVersion
	acls    []acl
	// lastSchemas holds the index of each subject's last entry or, if it has none, of its last import.
	lastSchemas map[string]int
	// topicIndexes holds each topic's index, by its collisionKey.
	topicIndexes map[string]int
	// namedBytes and records are the totals that maxNamedBytes and maxRecords limit.
	namedBytes, records int
	// importers holds the importers of the schemas that were read, by what determines their results.
	importers map[string]*importer
	cache     *cache
	// hasRejected is set if the registry has rejected one of the schemas when the file was last applied.
	hasRejected atomic.Bool
}

type acl struct {
	metadata.ACL
	source *node
}

// HasTopic reports whether the file declares a topic. f may be nil.
func (f *File) HasTopic(name string) bool {
	if f == nil {
		return false
	}
	i, found := f.topicIndexes[collisionKey(name)]
	return found && f.topics[i].Name == name
}

// Read reads a setup file.
func Read(path string) (*File, error) {
	content, err := readText(path)
	if err != nil {
		return nil, err
	}
	documents, err := parse(path, content)
	if err != nil {
		return nil, err
	}
	f := &File{lastSchemas: map[string]int{}, topicIndexes: map[string]int{}, importers: map[string]*importer{},
		cache: new(cache)}
	for document := range documents {
		if err := f.addDocument(document); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func readText(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if err != nil {
		return "", err
	}
	if len(raw) > maxFileBytes {
		return "", fmt.Errorf("%s: %w", path, errTooLarge)
	}
	content, err := text.Decode(raw)
	if err = cmp.Or(err, text.CheckUTF8(content)); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

// pathOf returns the path that a string of the setup file names, relative to that file.
func (n *node) pathOf(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(n.file), name)
}

// readNamedFile reads the file that a string names.
func (f *File) readNamedFile(n *node) (path, content string, err error) {
	name, err := rest.Text(n.text)
	if err == nil {
		path = n.pathOf(string(name))
		content, err = f.readCounted(path)
	}
	if err != nil {
		return "", "", n.errorf("%w", err)
	}
	return path, content, nil
}

// readCounted reads a file that counts toward maxNamedBytes.
func (f *File) readCounted(path string) (string, error) {
	content, err := readText(path)
	if f.namedBytes += len(content); f.namedBytes > maxNamedBytes {
		return "", fmt.Errorf("the files that the setup file names have more than %d MiB together", maxNamedBytes>>20)
	}
	return content, err
}

func (f *File) addDocument(n *node) error {
	if _, err := decode[struct {
		Topics  json.RawMessage `json:"topics"`
		Schemas json.RawMessage `json:"schemas"`
		ACLs    json.RawMessage `json:"acls"`
	}](n); err != nil {
		return err
	}
	return cmp.Or(each(n.field("topics"), f.addTopic), each(n.field("schemas"), f.addSchema),
		each(n.field("acls"), f.addACLs))
}

func each(list *node, add func(*node) error) error {
	for item := range list.items() {
		if err := add(item); err != nil {
			return err
		}
	}
	return nil
}

var permissions = map[string]kmsg.ACLPermissionType{"": kmsg.ACLPermissionTypeAllow,
	"allow": kmsg.ACLPermissionTypeAllow, "deny": kmsg.ACLPermissionTypeDeny}

func (f *File) addACLs(n *node) error {
	given, err := decode[struct {
		User       string   `json:"user"`
		Operations []string `json:"operations"`
		Resource   string   `json:"resource"`
		Permission string   `json:"permission"`
		Host       string   `json:"host"`
	}](n, "user", "operations", "resource")
	if err != nil {
		return err
	}
	r, err := aclsyntax.ParseResource(given.Resource)
	if err == nil {
		err = r.CheckCreatable()
	}
	if err != nil {
		return n.at("resource").errorf("%w", err)
	}
	operations, err := aclsyntax.ParseOperations(strings.Join(given.Operations, ","))
	if err != nil {
		return n.at("operations").errorf("%w", err)
	}
	permission, known := permissions[strings.ToLower(given.Permission)]
	if !known {
		return n.at("permission").errorf("must be allow or deny, not %q", given.Permission)
	}
	if len(f.acls)+len(operations) > metadata.MaxACLs {
		return n.errorf("the file has more than the %d ACLs that a cluster may have", metadata.MaxACLs)
	}
	for _, operation := range operations {
		f.acls = append(f.acls, acl{source: n, ACL: metadata.ACL{
			ACLPattern: metadata.ACLPattern{ResourceType: int8(r.Type), PatternType: int8(r.Pattern), Name: r.Name},
			ACLEntry: metadata.ACLEntry{Principal: aclsyntax.Principal(given.User), Host: cmp.Or(given.Host, "*"),
				Operation: int8(operation), Permission: int8(permission)}}})
	}
	return nil
}
