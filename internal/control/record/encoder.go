package record

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// longBytes is the size of what Java's LongSerializer writes. The numbers from 2^24 start like data with a schema ID.
const longBytes = 8

// ErrNoRegistry is returned for a subject if the Encoder has no registry.
var ErrNoRegistry = errors.New("the schema registry is disabled")

// Encoder turns keys and values into the bytes to produce. It applies an edit or rejects it, and rejects exported bytes
// that the target would read differently. It caches schemas, and isn't safe for concurrent use.
type Encoder struct {
	Frontend
	codec *serde.Codec // nil without a registry
	// known has an entry for each target that the input of one command or request names.
	known map[serde.Target]*serde.Encoder
	// timeout is the error of a lookup that has timed out. Each further ID would wait for the registry again.
	timeout error
	// Each warning is given once.
	hasWarnedOfID, hasWarnedOfFile bool
}

// Frontend has what differs between the commands, the control API and the console.
type Frontend struct {
	// SchemaOption and MessageOption name what selects a subject and a Protobuf message, in errors.
	SchemaOption, MessageOption func(serde.Part) string
	// FileOption says how to import with a Protobuf file, as an imperative.
	FileOption string
	// Unchecked is called if an export's JSON can't be compared with its bytes, for example because the registry lacks
	// the schema. It returns the reason for a warning, or else an error that rejects the record.
	Unchecked func(cause error) (reason string, rejection error)
	// Warn is called for the first record whose bytes are produced unchecked, once for each kind of cause. It may be nil.
	Warn func(text string)
	// AcceptsText lets a schema encode data that isn't JSON as a string.
	AcceptsText bool
	// IsForm is set if a user has typed the edits into a form. No tool has rounded their numbers.
	IsForm bool
}

// NewEncoder returns an Encoder. schemas is nil if there is no registry.
func NewEncoder(schemas serde.Source, f Frontend) *Encoder {
	e := &Encoder{Frontend: f, known: map[serde.Target]*serde.Encoder{}}
	if schemas != nil {
		e.codec = serde.New(schemas, schema.Readable)
	}
	return e
}

// Choice selects how a key or value is encoded. The zero Choice copies its bytes.
type Choice struct {
	serde.Target
	// Own selects the schema and the message that the original bytes identify.
	Own bool
	// File encodes data that has no schema ID, and writes none.
	File *protobuf.Message
	// Placement is where to write the schema ID. By default, it stays in a header, and is otherwise before the payload.
	Placement serde.Placement
}

// Request is a key or value to encode.
type Request struct {
	// Topic selects the registry's context in which the schema ID of the original bytes is sought.
	Topic string
	Part  serde.Part
	Given Part
	// Headers are those of the original record.
	Headers []Header
	// HasNoID is set if the original bytes are only a payload, even if they start like a schema ID.
	HasNoID bool
	Choice
}

// Encoded is the result for a Request.
type Encoded struct {
	Data Data
	// idHeader replaces the record's headers of that name, unless it has no name. Without a value, it removes them.
	idHeader Header
}

// WithoutSchemaID returns the result for data that has no schema. It removes a header with the part's schema ID.
func WithoutSchemaID(part serde.Part, data Data) Encoded {
	return Encoded{Data: data, idHeader: Header{Key: part.HeaderKey()}}
}

// Headers returns a record's headers as they must be with the data. It doesn't change its argument.
func (e Encoded) Headers(headers []Header) []Header {
	if e.idHeader.Key == "" {
		return headers
	}
	hasID := func(h Header) bool { return h.Key == e.idHeader.Key }
	at := slices.IndexFunc(headers, hasID)
	headers = slices.DeleteFunc(slices.Clone(headers), hasID)
	switch {
	case e.idHeader.Value == nil:
		return headers
	case at < 0:
		return append(headers, e.idHeader)
	}
	return slices.Insert(headers, at, e.idHeader)
}

// Find returns the schema of a target. An Encoder requests each target once.
func (e *Encoder) Find(ctx context.Context, t serde.Target) (*serde.Encoder, error) {
	if e.codec == nil {
		return nil, ErrNoRegistry
	}
	if e.known[t] == nil {
		found, err := e.codec.Encoder(ctx, t)
		if err != nil {
			return nil, err
		}
		e.known[t] = found
	}
	return e.known[t], nil
}

// Encode returns the bytes of a key or value. Null stays null, as in Confluent's serializers. The text of an error
// continues a sentence that starts with "the key" or "the value".
func (e *Encoder) Encode(ctx context.Context, r Request) (Encoded, error) {
	isCopy := r.Choice == Choice{}
	if r.Given.Data == nil || (isCopy && !r.Given.IsDecoded()) {
		return Encoded{Data: r.Given.Data}, nil
	}

	o := open(r)
	var staleHeader Header
	if r.File != nil && o.placement == serde.InHeader && r.Given.lacksPayload() {
		o, staleHeader = original{placement: serde.Nowhere}, Header{Key: r.Part.HeaderKey()}
	}
	if isCopy || (r.File != nil && o.placement != serde.Nowhere) {
		return Encoded{Data: r.Given.Data}, e.checkCopy(ctx, r, o)
	}
	if r.File != nil && r.Given.IsDecoded() && r.Given.Decoded == nil {
		return Encoded{Data: r.Given.Data}, e.checkUndecodable(r)
	}

	f, err := e.choose(ctx, r, o)
	if err != nil {
		return Encoded{}, err
	}
	payload, err := e.payload(ctx, r, o, f)
	if err != nil || f.registered == nil {
		return Encoded{Data: payload, idHeader: staleHeader}, err
	}

	at := serde.BeforePayload
	// A registry without GUIDs is older than the deserializers that read the header.
	if o.placement == serde.InHeader && r.Given.IsDecoded() && (r.Own || f.registered.GUID != "") {
		at = serde.InHeader
	}
	if r.Placement == serde.Nowhere && o.placement != serde.InHeader {
		return Encoded{Data: payload}, nil // a header with an ID that the registry lacks stays
	}
	data, header, err := f.registered.Frame(payload, cmp.Or(r.Placement, at))
	if err != nil {
		return Encoded{}, fmt.Errorf("cannot get its schema ID: %w", err)
	}
	return Encoded{Data: data, idHeader: Header{Key: r.Part.HeaderKey(), Value: header}}, nil
}

// original is the given bytes. The Envelope is set unless the placement is Nowhere.
type original struct {
	serde.Envelope
	placement serde.Placement
}

func open(r Request) original {
	var headers []serde.Header
	for _, h := range r.Headers {
		if h.Key == r.Part.HeaderKey() {
			headers = append(headers, serde.Header{Key: h.Key, Value: h.Value})
		}
	}
	envelope, err := serde.Open(r.Part, r.Given.Data, headers)
	if err != nil || r.HasNoID {
		return original{placement: serde.Nowhere}
	}
	return original{envelope, envelope.Placement()}
}

// readOwn decodes the original bytes as a consumer would, with the schema that their ID has in the registry.
func (e *Encoder) readOwn(ctx context.Context, r Request, o original) (reading, error) {
	switch {
	case o.placement == serde.Nowhere:
		return reading{}, serde.ErrNoSchema
	case e.codec == nil:
		return reading{}, ErrNoRegistry
	case e.timeout != nil:
		return reading{}, e.timeout
	}
	own, payload, err := e.codec.EncoderOf(ctx, r.Topic, r.Part, o.Envelope)
	if errors.Is(err, context.DeadlineExceeded) {
		e.timeout = err
	}
	if err != nil {
		return reading{}, err
	}
	return formatOf(own).read(payload), nil
}

// checkCopy returns an error if consumers would read something else from the bytes than their export shows. Each
// registry counts its IDs from 1, and a deserializer often reads data of another schema without an error.
func (e *Encoder) checkCopy(ctx context.Context, r Request, o original) error {
	given := r.Given
	if given.lacksBytes && !e.isOwnPayload(ctx, r, o) {
		return e.lostBytes(r)
	}
	if o.placement == serde.Nowhere {
		if given.Origin.Type == schema.Protobuf && given.hasOriginal() && given.shown() != nil {
			e.warnOnce(&e.hasWarnedOfFile, "Producing the original bytes of records that were decoded with --proto-file. "+
				"To apply edits of their JSON, "+e.FileOption)
		}
		return nil
	}
	if !given.IsDecoded() {
		return nil
	}

	mayBeNumber := given.Decoded == nil && len(given.Data) == longBytes // the schema of its "ID" has failed to decode it
	read, err := e.readOwn(ctx, r, o)
	if mayBeNumber && (err != nil || !given.Origin.matches(read.origin())) {
		return nil
	}
	if err != nil {
		return e.passUnchecked(err)
	}

	id, guid := o.Schema()
	const unchecked = "To copy the bytes unchecked, export them with consume --bytes"
	switch name := cmp.Or(guid, strconv.Itoa(id)); {
	case !given.Origin.matches(read.origin()):
		return fmt.Errorf("is %s, but its schema ID %s means %s in the target's registry. To encode it again, name a "+
			"subject with %s. %s", given.Origin, name, read.origin(), e.SchemaOption(r.Part), unchecked)
	case given.shown() == nil, read.shows(given.shown()), read.isQuotedIn(given):
		return nil
	case given.isPartial():
		return fmt.Errorf("was only partly decoded, and the target reads its original bytes as %s. Either the JSON was "+
			"edited, or the schema ID %s means another version of the schema in the target's registry. To keep an edit, "+
			"%s. %s", read, name, e.replacement(r.Part), unchecked)
	case given.IsString: // the export has the text twice, and nothing tells which copy was edited
		return fmt.Errorf("differs from its original bytes, which the target reads as %s. Either the record was edited, "+
			"or the schema ID %s means another version of the schema in the target's registry. After an edit of %s, use "+
			"jq -c 'del(.%s)'. After an edit of %[4]s, or to encode it for the target, name a subject with %s",
			read, name, r.Part, given.layout.marker(r.Part), e.SchemaOption(r.Part))
	default:
		return fmt.Errorf("differs from its original bytes, which the target reads as %s. Either the JSON was edited, "+
			"or the schema ID %s means another version of the schema in the target's registry. To encode the JSON, name "+
			"a subject with %s", read, name, e.SchemaOption(r.Part))
	}
}

// isOwnPayload reports whether decoded JSON is also the data to store: it has a JSON Schema whose ID is in a header.
func (e *Encoder) isOwnPayload(ctx context.Context, r Request, o original) bool {
	if o.placement != serde.InHeader {
		return false
	}
	if exported := r.Given.Origin.Type; exported != "" {
		return exported == schema.JSON
	}
	read, err := e.readOwn(ctx, r, o)
	return err == nil && read.origin().Type == schema.JSON
}

// lostBytes returns the error for decoded JSON that has neither its bytes nor a schema to encode it with.
func (e *Encoder) lostBytes(r Request) error {
	encode := "name a subject with " + e.SchemaOption(r.Part)
	if r.File == nil && r.Given.Origin.Type == schema.Protobuf {
		encode += ", or " + e.FileOption
	}
	return fmt.Errorf("is decoded JSON without its original bytes. To encode it, %s. To store it as text, use "+
		"jq -c '%s' (version 1.7 or later, because 1.6 rounds long numbers)", encode, r.Given.undecodeFilter(r.Part))
}

// passUnchecked lets bytes pass whose schema isn't available, unless the frontend rejects that.
func (e *Encoder) passUnchecked(cause error) error {
	reason, rejection := e.Unchecked(cause)
	if rejection == nil {
		e.warnOnce(&e.hasWarnedOfID, "Producing records with schema IDs that cannot be checked, so consumers may misread "+
			"them, and edits of their JSON are ignored: "+reason)
	}
	return rejection
}

func (e *Encoder) warnOnce(hasWarned *bool, text string) {
	if !*hasWarned && e.Warn != nil {
		e.Warn(text)
	}
	*hasWarned = true
}

// checkUndecodable returns an error for an edit of data that an export has failed to decode with a file.
func (e *Encoder) checkUndecodable(r Request) error {
	if r.Given.Partial == nil || (format{message: r.File}).read(r.Given.Data).shows(r.Given.Partial) {
		return nil
	}
	return fmt.Errorf("%w. To copy the record unchanged, omit --proto-file", e.partlyDecoded(r))
}

func (e *Encoder) partlyDecoded(r Request) error {
	remedy := "Export it again with its complete schema, or " + e.replacement(r.Part)
	if e.IsForm {
		remedy = "Resend it unedited, or " + e.replacement(r.Part)
	}
	return errors.New("was only partly decoded, so its JSON can't be edited or encoded without losing data. " + remedy)
}

// replacement says how to encode JSON without regard to the original bytes.
func (e *Encoder) replacement(part serde.Part) string {
	if e.IsForm {
		return "send the JSON as a new record"
	}
	return fmt.Sprintf("write a record that has only the JSON in %q, without the original bytes", part)
}

// choose returns the format that the request selects.
func (e *Encoder) choose(ctx context.Context, r Request, o original) (format, error) {
	exported := r.Given.Origin.Message()
	switch {
	case r.File != nil:
		// Nothing would tell the messages of different exports apart afterwards.
		if exported != "" && protoreflect.FullName(exported).Name() != protoreflect.FullName(r.File.Name()).Name() {
			return format{}, fmt.Errorf("is %.200q, but %s is %s. To copy the record unchanged, omit --proto-file. To "+
				`convert it, remove "name" from its decoded %s`, exported, e.MessageOption(r.Part), r.File.Name(), r.Part)
		}
		return format{message: r.File}, nil
	case r.Own:
		own, err := e.readOwn(ctx, r, o)
		if err != nil {
			return format{}, fmt.Errorf("has no schema of its own to encode it with: %w", err)
		}
		return own.format, nil
	}

	found, err := e.Find(ctx, r.Target)
	if err != nil {
		return format{}, fmt.Errorf("has no schema to encode it with: %w", err)
	}
	if isUnnamed := r.Given.Origin == (Origin{}); isUnnamed && r.Given.Decoded != nil {
		exported = e.messageOfDownload(ctx, r, o, found)
	}
	if found, err = found.ForCopyOf(exported); err != nil {
		return format{}, fmt.Errorf("%w. Choose a message with %s", r.failure(err), e.MessageOption(r.Part))
	}
	return formatOf(found), nil
}

// messageOfDownload returns the name of the Protobuf message that stands for the original's in a schema, or "". The
// console's download has no name, so only the message indexes in its bytes tell.
func (e *Encoder) messageOfDownload(ctx context.Context, r Request, o original, in *serde.Encoder) string {
	if o.placement == serde.Nowhere || in.Schema.Type() != schema.Protobuf || r.Message != "" {
		return ""
	}
	if own, err := e.readOwn(ctx, r, o); err == nil && own.err == nil && own.message != nil {
		if _, err := in.Schema.Counterpart(own.message.Name()); err == nil {
			return own.message.Name()
		}
	}
	indexes, payload, err := o.Content(in.Schema)
	if err != nil || in.Schema.Validate(payload, indexes) != nil {
		return ""
	}
	return in.Schema.Name(indexes)
}

func (c Choice) failure(cause error) error {
	switch {
	case c.File != nil:
		return fmt.Errorf("cannot be encoded as %s: %w", c.File.Name(), cause)
	case c.Own:
		return fmt.Errorf("cannot be encoded with its own schema: %w", cause)
	}
	return fmt.Errorf("cannot be encoded for subject %s: %w", c.Subject, cause)
}

// payload returns the key or value in a format, without a schema ID.
func (e *Encoder) payload(ctx context.Context, r Request, o original, f format) (payload []byte, err error) {
	switch given := r.Given; {
	case given.isPartial():
		return nil, e.partlyDecoded(r)
	case given.shown() != nil && given.hasOriginal():
		return e.applyEdit(ctx, r, o, f)
	case given.shown() == nil && e.AcceptsText:
		payload, err = f.encodeJSONOrText(given)
	default:
		payload, err = f.encode(given.Data)
	}
	if err != nil {
		return nil, r.failure(err)
	}
	return payload, nil
}

// applyEdit encodes the JSON that stands beside the original bytes. It keeps the original payload if that means the
// same, because it may have fields that the schema doesn't declare.
func (e *Encoder) applyEdit(ctx context.Context, r Request, o original, f format) (_ []byte, err error) {
	document := r.Given.shown()
	read, isRead := readAs(f, r.Given, o)
	isSame := isRead && e.isSame(read, document)
	if isSame && !read.hasUnknownFields {
		return read.payload, nil
	}

	// The record's own schema knows best what the bytes hold, if the ID has kept its meaning.
	own, err := e.readOwn(ctx, r, o)
	hasOwn := err == nil && own.err == nil && r.Given.Origin.matches(own.origin())
	// An edit may have removed a field that f doesn't declare. An import for a subject can't rule that out, because the
	// export may come from another registry.
	if isSame && (e.IsForm || r.File != nil) && (!hasOwn || e.isSame(own, document)) {
		return read.payload, nil
	}
	if hasOwn {
		if isRead && !e.IsForm {
			document, _ = restoreDigits(read.json, document) // an ambiguous number stays as it is
		}
		read, isRead = own, true
	}
	if isRead && read.isQuotedIn(r.Given) {
		document = read.json
	}
	if isRead && !e.IsForm {
		if document, err = restoreDigits(read.json, document); err != nil {
			return nil, fmt.Errorf("%w. Write its digits, and %s", err, e.replacement(r.Part))
		}
	}

	payload, err := f.encode(document)
	if err != nil {
		return nil, r.failure(err)
	}
	var lost error
	switch {
	case isRead && f.message != nil:
		lost = read.checkKept(payload)
	case isRead && r.Given.Origin.Type == schema.Protobuf:
		lost = read.checkKept(nil) // another type of schema has none of its fields
	}
	if lost != nil {
		return nil, fmt.Errorf("%w. Decode the record with a schema that has this field. To drop the field, %s", lost,
			e.replacement(r.Part))
	}
	return payload, nil
}

func (e *Encoder) isSame(read reading, document []byte) bool {
	if e.IsForm {
		return isEqual(read.json, document)
	}
	return read.shows(document)
}

// readAs decodes the original payload with the format that will encode it. ok is false if that isn't possible.
func readAs(f format, given Part, o original) (read reading, ok bool) {
	if given.Origin.Type != "" && given.Origin.Type != f.origin().Type {
		return read, false
	}
	payload := []byte(given.Data)
	if o.placement != serde.Nowhere {
		var err error
		if _, payload, err = o.Content(f.registered.Schema); err != nil {
			return read, false
		}
	}
	read = f.read(payload)
	return read, read.err == nil
}
