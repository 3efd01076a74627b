package native

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

func (s *Session) schemaCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "schema", Short: "List, show, register and check schemas", Args: cobra.NoArgs,
		RunE: s.withRegistry(s.listSubjects)}
	list := &cobra.Command{Use: "list", Short: "List subjects with their latest versions", Args: cobra.NoArgs,
		RunE: cmd.RunE}
	var version, id int
	show := &cobra.Command{Use: "show [SUBJECT]", Short: "Print a schema by subject or ID",
		Args: cobra.MaximumNArgs(1),
		RunE: s.withRegistry(func(ctx context.Context, registry *client.Client, args []string) error {
			return s.showSchema(ctx, registry, args, version, id)
		})}
	show.Flags().IntVar(&version, "version", 0, "Print version `N` of the subject. The default is the latest version.")
	show.Flags().IntVar(&id, "id", 0, "Print the schema with this `ID`.")
	var file schemaFile
	add := &cobra.Command{Use: "add SUBJECT FILE", Short: "Register a schema as a subject's next version",
		Long: "Register a schema as a subject's next version. FILE contains a schema, or a registry request body such as " +
			`{"schema": "..."}. Use - to read standard input.`,
		Example: "  kbroker schema add orders-value order.avsc", Args: cobra.ExactArgs(2),
		RunE: s.withRegistry(func(ctx context.Context, registry *client.Client, args []string) error {
			return s.addSchema(ctx, registry, args[0], args[1], file)
		})}
	add.Flags().BoolVar(&file.normalize, "normalize", false, "Normalize the schema before registering it.")
	check := &cobra.Command{Use: "check SUBJECT FILE", Args: cobra.ExactArgs(2),
		Short:   "Check whether a schema is compatible with a subject (exit code 1 if not)",
		Example: "  kbroker schema check orders-value order.avsc",
		RunE: s.withRegistry(func(ctx context.Context, registry *client.Client, args []string) error {
			return s.checkSchema(ctx, registry, args[0], args[1], file)
		})}
	for _, c := range []*cobra.Command{add, check} {
		c.Flags().StringVar(&file.kind, "type", "",
			"Schema `TYPE`: avro, protobuf or json. By default, it is detected from the file's name and content.")
		c.Flags().StringArrayVar(&file.references, "reference", nil,
			"A schema reference, as `NAME=SUBJECT[:VERSION]`. Repeatable.")
		c.Flags().StringArrayVar(&file.protoPath, "proto-path", nil, "Seek the imports of a .proto file in this "+
			"`DIRECTORY`. Their subjects are their import paths. Repeatable.")
	}
	cmd.AddCommand(list, show, add, check)
	s.addAuthFlags(cmd.PersistentFlags(), "Java client properties `FILE` with the registry's settings: "+
		"kbroker.http.url, or schema.registry.url, basic.auth.user.info, bearer.auth.token and schema.registry.ssl.*.")
	s.addRegistryFlags(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&s.flags.TLS, "tls", false, "Send no password over plain HTTP to another machine, "+
		"unless the registry's URL says http://.")
	return cmd
}

// withRegistry runs a function with a registry client.
func (s *Session) withRegistry(do func(context.Context, *client.Client, []string) error) func(*cobra.Command,
	[]string) error {
	return func(cmd *cobra.Command, args []string) error {
		registry, err := s.registry(cmd.Context())
		if err != nil {
			return err
		}
		defer registry.Close()
		return explainRefusal(do(cmd.Context(), registry, args))
	}
}

// explainRefusal adds advice to the error if the registry, rather than a proxy, has refused the connection.
func explainRefusal(err error) error {
	if _, proxied := errors.AsType[*httpproxy.Error](err); proxied || !errno.Is(err, syscall.ECONNREFUSED) {
		return err
	}
	return fmt.Errorf("%w. Start the broker or the registry, or name another registry with --http or --registry-url", err)
}

// maxConcurrentSubjects is the maximum number of concurrent subject requests.
const maxConcurrentSubjects = 2

func (s *Session) listSubjects(ctx context.Context, registry *client.Client, _ []string) error {
	names, err := registry.Subjects(ctx)
	if err != nil {
		return err
	}
	type subject struct {
		Name    string      `json:"subject"`
		Version int         `json:"version"`
		ID      int         `json:"id"`
		Type    schema.Type `json:"schemaType"`
	}
	slices.Sort(names)
	all := make([]subject, len(names))
	err = parallel.ForEach(ctx, maxConcurrentSubjects, len(names), func(ctx context.Context, i int) error {
		v, err := registry.Version(ctx, names[i], client.Latest)
		all[i] = subject{names[i], v.Version, v.ID, v.Type}
		if errors.Is(err, serde.ErrNotFound) {
			return nil // the subject was deleted concurrently
		}
		return err
	})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(one subject) bool { return one.Version == 0 })
	if len(all) == 0 && !s.asJSON {
		s.printLine("There are no schemas at %s.", registry.URL())
		return nil
	}
	rows := [][]string{{"SUBJECT", "VERSION", "ID", "TYPE"}}
	for _, one := range all {
		rows = append(rows, []string{one.Name, strconv.Itoa(one.Version), strconv.Itoa(one.ID), string(one.Type)})
	}
	return s.show(all, rows)
}

// showSchema prints only the schema to standard output, so that it can be redirected to a file.
func (s *Session) showSchema(ctx context.Context, registry *client.Client, args []string, version, id int) (err error) {
	bySubject, byID := len(args) > 0, id != 0
	if bySubject == byID || (byID && version != 0) {
		return errors.New("specify one schema: SUBJECT, SUBJECT --version N, or --id N")
	}

	var v client.Version
	if byID {
		v, err = registry.ByID(ctx, id, "")
		v.ID = id
	} else {
		v, err = registry.Version(ctx, args[0], cmp.Or(version, client.Latest))
		err = explainSubject(ctx, registry, args[0], err)
	}
	if err != nil {
		return err
	}

	if s.asJSON {
		return s.printJSON(v)
	}
	if bySubject {
		s.notice("%s version %d (%s, ID %d)", args[0], v.Version, v.Type.Language(), v.ID)
	}
	for _, r := range v.References {
		s.notice("Reference: %s=%s:%d", r.Name, r.Subject, r.Version)
	}
	if indented := new(bytes.Buffer); json.Indent(indented, []byte(v.Text), "", "  ") == nil {
		_, err = fmt.Fprintf(s.Out, "%s\n", text.PrintableJSON(indented.Bytes()))
		return err
	}
	for line := range strings.Lines(v.Text) {
		s.printLine("%s", strings.TrimRight(line, "\r\n"))
	}
	return nil
}

// schemaFile has the flags that describe a schema file.
type schemaFile struct {
	kind       string
	references []string
	protoPath  []string
	normalize  bool
}

func readSchema(in io.Reader) (string, error) {
	content, err := io.ReadAll(io.LimitReader(in, schema.MaxBytes+1))
	if err != nil {
		return "", err
	}
	if len(content) > schema.MaxBytes {
		return "", schema.ErrTooLarge
	}
	return text.Decode(content)
}

// definition reads a schema from a file or from standard input.
func (s *Session) definition(ctx context.Context, registry *client.Client, path string, f schemaFile) (
	d client.Definition, err error) {
	if path != "-" {
		d.Text, err = kafkaclient.ReadText(path, schema.MaxBytes)
	} else {
		d.Text, err = readSchema(kafkaclient.Input(ctx, s.In))
	}
	if err != nil {
		return d, err
	}
	kind, notUTF8 := f.kind, text.CheckUTF8(d.Text)
	if body, ok := catalog.ParseRequestBody(d.Text); ok {
		// This can't fail, because body was parsed from JSON.
		encoded, _ := json.Marshal(body)
		if err := json.Unmarshal(encoded, &d); err != nil {
			return d, fmt.Errorf("%s looks like a registry request body, but cannot be parsed: %w", path, err)
		}
		if kind != "" && body.Type != "" && !strings.EqualFold(kind, string(body.Type)) {
			return d, fmt.Errorf("--type is %s, but %s has the schemaType %s", kind, path, body.Type)
		}
		kind = cmp.Or(kind, string(body.Type), string(schema.Avro)) // Avro is the API's default
	}
	switch strings.ToLower(kind) {
	case "avro", "protobuf", "json":
		d.Type = schema.Type(strings.ToUpper(kind))
	case "":
		d.Type = typeOf(path, d.Text)
		if d.Type == schema.JSON && hasNoKeywords(d.Text) {
			return d, fmt.Errorf("%s is JSON without any schema keyword, such as type or properties. As a JSON Schema, it "+
				"would allow every record. Pass --type json if that is intended", path)
		}
	default:
		return d, fmt.Errorf("unknown schema type %q: it must be avro, protobuf or json", kind)
	}
	if notUTF8 != nil && d.Type != schema.Protobuf { // protoc allows comments in any encoding, and they aren't stored
		return d, fmt.Errorf("%s: %w", path, notUTF8)
	}
	for _, given := range f.references {
		r, err := reference(ctx, registry, given)
		if err != nil {
			return d, fmt.Errorf("invalid --reference: %w", err)
		}
		d.References = append(d.References, r)
	}
	return d, nil
}

// typeOf detects a schema's type. The file extension is not enough, because Avro schemas are often saved as .json too.
func typeOf(path, content string) schema.Type {
	content = strings.TrimSpace(jsontext.WithoutComments(content))
	extension := strings.ToLower(filepath.Ext(path))
	mayBeJSON := extension == ".json" || strings.HasPrefix(content, "{")
	switch {
	case extension == ".avsc" || strings.HasPrefix(content, "[") || strings.HasPrefix(content, `"`):
		return schema.Avro
	case extension == ".proto" || !mayBeJSON:
		return schema.Protobuf
	}

	var top map[string]any
	// Invalid JSON is ignored here; the registry reports it later.
	_ = json.Unmarshal([]byte(content), &top)
	kind, _ := top["type"].(string)
	if top["fields"] != nil || top["logicalType"] != nil ||
		slices.Contains([]string{"record", "enum", "fixed", "map", "int", "long", "float", "double", "bytes"}, kind) {
		return schema.Avro
	}
	return schema.JSON
}

// hasNoKeywords reports whether content is a JSON object that looks like data and not like a JSON Schema.
func hasNoKeywords(content string) bool {
	var top map[string]json.RawMessage
	if json.Unmarshal([]byte(content), &top) != nil || len(top) == 0 {
		return false
	}
	keywords := strings.Fields(`$schema $id $ref $defs definitions type enum const properties patternProperties
		additionalProperties required items prefixItems allOf anyOf oneOf not if pattern minimum maximum minLength maxLength`)
	return !slices.ContainsFunc(keywords, func(keyword string) bool { return top[keyword] != nil })
}

// reference parses NAME=SUBJECT:VERSION. Without :VERSION, it uses the subject's latest version.
func reference(ctx context.Context, registry *client.Client, given string) (r client.Reference, err error) {
	if r.Name, r.Subject, _ = strings.Cut(given, "="); r.Name == "" || r.Subject == "" {
		return r, fmt.Errorf("%q must be NAME=SUBJECT or NAME=SUBJECT:VERSION", given)
	}
	if i := strings.LastIndex(r.Subject, ":"); i > 0 {
		if r.Version, err = strconv.Atoi(r.Subject[i+1:]); err == nil {
			r.Subject = r.Subject[:i]
			return r, nil
		}
	}
	latest, err := registry.Version(ctx, r.Subject, client.Latest)
	r.Version = latest.Version
	return r, explainSubject(ctx, registry, r.Subject, err)
}

func (s *Session) addSchema(ctx context.Context, registry *client.Client, subject, path string, f schemaFile) error {
	n, err := s.readNewSchema(ctx, registry, subject, path, f)
	if err != nil {
		return err
	}
	register := registry.Register
	if f.normalize {
		register = registry.RegisterNormalized
	}
	if err := s.registerImports(ctx, n, register); err != nil {
		return err
	}
	d, _ := n.definitionOf(n.file)
	v, err := register(ctx, subject, d)
	if rejection, ok := errors.AsType[*client.Error](err); ok && rejection.Incompatible() {
		if verdict, unchecked := registry.Check(ctx, subject, d); unchecked == nil && !verdict.Compatible {
			return s.incompatible(ctx, registry, subject, verdict)
		}
	}
	if err != nil {
		return explainImports(err, d)
	}
	if s.asJSON {
		return s.printJSON(v)
	}
	s.printRegistered(subject, d.Type, v)
	return nil
}

func (s *Session) printRegistered(subject string, t schema.Type, v client.Version) {
	s.printLine("Registered %s version %d (%s, ID %d).", subject, v.Version, t.Language(), v.ID)
}

func (s *Session) checkSchema(ctx context.Context, registry *client.Client, subject, path string, f schemaFile) error {
	n, err := s.readNewSchema(ctx, registry, subject, path, f)
	if err != nil {
		return err
	}
	if err := s.requireCompatible(ctx, n, n.file); err != nil {
		return err
	}
	// Any schema is compatible with a subject that doesn't exist, so point out a possible typo.
	if _, err := registry.Versions(ctx, subject); errors.Is(err, serde.ErrNotFound) {
		s.notice("The schema would be the subject's first version: %v", explainSubject(ctx, registry, subject, err))
	}
	s.printLine("The schema is compatible with %s.", subject)
	if s.asJSON {
		return s.printJSON(map[string]any{"compatible": true, "reasons": []string{}})
	}
	return nil
}

// incompatible prints why a subject rejects a schema, and returns the error.
func (s *Session) incompatible(ctx context.Context, registry *client.Client, subject string,
	v client.CompatibilityResult) error {
	// Drop the previous schema and the compatibility settings, which registries append to the list of incompatibilities.
	reasons := slices.DeleteFunc(append([]string{}, v.Reasons...), func(reason string) bool {
		return strings.HasPrefix(reason, "{oldSchema:") || strings.HasPrefix(reason, "{validateFields:") ||
			strings.HasPrefix(reason, "{compatibility:")
	})
	for _, reason := range reasons {
		s.printLine("%s", reason)
	}
	if s.asJSON {
		if err := s.printJSON(map[string]any{"compatible": false, "reasons": reasons}); err != nil {
			return err
		}
	}
	if level, err := registry.Level(ctx, subject); err == nil {
		return fmt.Errorf("the schema is incompatible with %s (compatibility level %s)", subject, level)
	}
	return fmt.Errorf("the schema is incompatible with %s", subject)
}
