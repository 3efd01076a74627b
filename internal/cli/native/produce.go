package native

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/schema"
)

// record is a record as JSON shows and takes it. What isn't text is in base64, in the fields that say so.
type record struct {
	Topic       string     `json:"topic,omitempty"`
	Partition   *int32     `json:"partition,omitempty"`
	Offset      *int64     `json:"offset,omitempty"`
	Time        *time.Time `json:"time,omitempty"`
	Key         *string    `json:"key,omitempty"`
	KeyBase64   []byte     `json:"keyBase64,omitempty"`
	Value       *string    `json:"value,omitempty"`
	ValueBase64 []byte     `json:"valueBase64,omitempty"`
	Headers     []header   `json:"headers,omitempty"`
	// KeyDecoded and ValueDecoded stand beside the bytes of what names a schema.
	KeyDecoded   *decoded `json:"keyDecoded,omitempty"`
	ValueDecoded *decoded `json:"valueDecoded,omitempty"`
}

// decoded is a key or value by its schema: its JSON, or why it doesn't fit.
type decoded struct {
	SchemaID int             `json:"schemaId,omitempty"`
	Type     schema.Type     `json:"schemaType,omitempty"`
	Name     string          `json:"name,omitempty"`
	JSON     json.RawMessage `json:"json,omitempty"`
	Error    string          `json:"error,omitempty"`
}

type header struct {
	Name        string  `json:"name"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"valueBase64,omitempty"`
}

// asText returns bytes as text, or as they are if they aren't.
func asText(b []byte) (*string, []byte) {
	if b == nil || !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// asBytes is the opposite of asText.
func asBytes(s *string, b []byte) []byte {
	if s != nil {
		return []byte(*s)
	}
	return b
}

func (s *Session) produceCommand() *cobra.Command {
	var key, separator string
	var headers []string
	var e encoding
	cmd := &cobra.Command{Use: "produce TOPIC [VALUE]...", Short: "Write records: the values, or each line of the input",
		Long: "Writes each value as a record, or each line of the input if no value is given.\n" +
			`With --json, each line of the input is a record such as {"key":"k","value":"v"}, as kbroker consume --json ` +
			"prints it.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case separator != "" && (s.asJSON || cmd.Flags().Changed("key")):
				return errors.New("key-separator: not together with --key or --json")
			case e.message != "" && e.valueSubject == "":
				return errors.New("message: there is no schema (allowed: together with --schema)")
			case s.registryURL != "" && e.valueSubject == "" && e.keySubject == "":
				return errors.New("registry-url: there is no schema (allowed: together with --schema or --key-schema)")
			case s.asJSON && len(args) > 1:
				return errors.New("json: it says that lines of the input are whole records; values need no flag")
			}
			template := kgo.Record{Topic: args[0]}
			for _, h := range headers {
				name, value, ok := strings.Cut(h, "=")
				if !ok || name == "" {
					return fmt.Errorf("header: %q isn't NAME=VALUE", h)
				}
				template.Headers = append(template.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
			}
			template.Headers = slices.Clip(template.Headers) // each record adds its own
			if cmd.Flags().Changed("key") {
				template.Key = []byte(key)
			}
			return s.produce(cmd.Context(), template, args[1:], separator, &e)
		}}
	cmd.Flags().StringVarP(&key, "key", "k", "", "The key of all records.")
	cmd.Flags().StringVar(&separator, "key-separator", "", "What stands between key and value in each line.")
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "A header, as NAME=VALUE. Repeatable.")
	cmd.Flags().StringVar(&e.valueSubject, "schema", "", "Values are JSON, and are encoded by this subject's newest schema.")
	cmd.Flags().StringVar(&e.keySubject, "key-schema", "", "The same for keys.")
	cmd.Flags().StringVar(&e.message, "message", "", "Which message of a Protobuf schema values are (default: the first).")
	s.addRegistryFlag(cmd.Flags())
	return cmd
}

// progressPause is how often progress is shown, in a terminal.
const progressPause = 500 * time.Millisecond

func (s *Session) produce(ctx context.Context, template kgo.Record, values []string, separator string,
	e *encoding) error {
	limit := &kafkaclient.BatchLimit{}
	if err := s.connect(ctx, kgo.AllowAutoTopicCreation(), limit.Option()); err != nil {
		return err
	}
	defer s.client.Close()
	if err := e.prepare(ctx, s); err != nil {
		return err
	}
	recordOf := func(line string) (*kgo.Record, error) {
		r, err := s.recordOf(line, template, separator, e)
		if err == nil {
			err = e.encode(r)
		}
		return r, err
	}
	given := make([]*kgo.Record, len(values)) // none is written if one is wrong
	for i, v := range values {
		var err error
		if given[i], err = recordOf(v); err != nil {
			return fmt.Errorf("value %d: %w", i+1, err)
		}
	}
	limit.Follow(ctx, s.admin, template.Topic, math.MaxInt64)
	read := ctx
	ctx, cancel := kafkaclient.Finishing(ctx)
	defer cancel()
	var written atomic.Int64
	var failed atomic.Pointer[error]
	send := func(r *kgo.Record, kind string, number int) error {
		if err := failed.Load(); err != nil {
			return *err
		}
		s.client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.CompareAndSwap(nil, new(fmt.Errorf("%s %d: %w", kind, number, err)))
				return
			}
			written.Add(1)
		})
		return nil
	}
	var problem error
	for i, r := range given {
		problem = cmp.Or(problem, send(r, "value", i+1))
	}
	if len(values) == 0 {
		stop := s.progress(&written)
		number := 0
		problem = lines(kafkaclient.Input(read, s.In), func(line string) error {
			if number++; line == "" && (s.asJSON || separator != "" || e.value != nil) {
				return nil // it is no record, as at the end of a file
			}
			r, err := recordOf(line)
			if err != nil {
				return fmt.Errorf("line %d: %w", number, err)
			}
			return send(r, "line", number)
		})
		defer stop()
	}
	if err := kafkaclient.Flush(ctx, s.client, s.Err); err != nil {
		return err
	}
	switch refusal, n := failed.Load(), written.Load(); {
	case refusal != nil && n > 0: // records behind the refused one may have been on their way
		return fmt.Errorf("%w; other records written: %d", *refusal, n)
	case refusal != nil:
		return *refusal
	case problem != nil && n > 0:
		return fmt.Errorf("%d records were written, then: %w", n, problem)
	}
	return problem
}

// progress shows how many records were written, if standard error is a terminal, until stop is called. A person who
// types them is told how to end instead.
func (s *Session) progress(written *atomic.Int64) (stop func()) {
	if kafkaclient.IsTerminal(s.In) {
		fmt.Fprintln(os.Stderr, "Each line is a record. Ctrl-D ends.")
		return func() {}
	}
	if !kafkaclient.IsTerminal(os.Stderr) {
		return func() {}
	}
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(progressPause)
		defer ticker.Stop()
		for shown := false; ; shown = true {
			select {
			case <-done:
				if shown {
					fmt.Fprintf(os.Stderr, "\r%d records\n", written.Load())
				}
				return
			case <-ticker.C:
				fmt.Fprintf(os.Stderr, "\r%d records", written.Load())
			}
		}
	}()
	return func() { close(done); <-ended }
}

func (s *Session) recordOf(line string, template kgo.Record, separator string, e *encoding) (*kgo.Record, error) {
	r := template
	if !s.asJSON {
		r.Value = []byte(line)
		if separator != "" {
			key, value, found := strings.Cut(line, separator)
			if !found {
				return nil, fmt.Errorf("there is no %q in the line %q", separator, line)
			}
			r.Key, r.Value = []byte(key), []byte(value)
		}
		return &r, nil
	}
	var given record
	d := json.NewDecoder(strings.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&given); err != nil {
		return nil, fmt.Errorf("%q isn't a record: %w", line, err)
	}
	if d.More() {
		return nil, fmt.Errorf("%q is more than one record", line)
	}
	r.Value = asBytes(given.Value, given.ValueBase64)
	if key := asBytes(given.Key, given.KeyBase64); key != nil {
		r.Key = key
	}
	// What was decoded is encoded anew where a schema is asked for. Else it is copied as it was.
	if d := given.ValueDecoded; d != nil && d.JSON != nil && (e.value != nil || r.Value == nil) {
		r.Value = d.JSON
	}
	if d := given.KeyDecoded; d != nil && d.JSON != nil && (e.key != nil || r.Key == nil) {
		r.Key = d.JSON
	}
	for _, h := range given.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: asBytes(h.Value, h.ValueBase64)})
	}
	return &r, nil
}
