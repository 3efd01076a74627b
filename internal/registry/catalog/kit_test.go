package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// v1, v2 and v3 are fully compatible. strict reads none of them, and all of them read it.
const (
	v1     = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`
	v2     = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int","default":0}]}`
	v3     = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"c","type":"int","default":0}]}`
	strict = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"z","type":"int"}]}`
	outer  = `{"type":"record","name":"Outer","fields":[{"name":"r","type":"R"}]}`
	legacy = `{"type":"record","name":"R","namespace":"my-app","fields":[{"name":"a","type":"string"}]}`
)

// fixture is a catalog with its topic. Its methods return results as short texts, and errors as their codes.
type fixture struct {
	*Catalog
	t   *testing.T
	log []Record
}

func newFixture(t *testing.T) *fixture { return &fixture{Catalog: New(""), t: t} }

// want compares the printed forms of got and want.
func (f *fixture) want(got, want any) {
	f.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.t.Errorf("got %v, want %v", got, want)
	}
}

// or returns the code of err if there is one, and otherwise result.
func or[T any](result T, err error) any {
	if rejected, ok := errors.AsType[*Error](err); ok {
		return rejected.Code
	}
	return result
}

// brief prints versions as SUBJECT/VERSION#ID.
func brief(versions []Version, err error) any {
	var parts []string
	for _, v := range versions {
		parts = append(parts, fmt.Sprintf("%s/%d#%d", v.Subject, v.Version, v.ID))
	}
	return or(strings.Join(parts, " "), err)
}

func one(v Version, err error) any { return brief([]Version{v}, err) }

func (f *fixture) append(r Record) error {
	r.Offset, r.Millis = int64(len(f.log)), 1000+int64(len(f.log))
	f.log = append(f.log, r)
	return f.Apply(r)
}

// write appends another writer's record, and reports whether it takes effect. The value "null" is a tombstone.
func (f *fixture) write(key, value string) bool {
	r := Record{Key: []byte(key), Value: []byte(value)}
	if value == "null" {
		r.Value = nil
	}
	return f.append(r) == nil
}

// store appends another writer's version. more are further fields, each with a comma before it.
func (f *fixture) store(subject string, version, id int, text, more string) bool {
	return f.write(string(versionKey(subject, int32(version)).bytes()),
		fmt.Sprintf(`{"id":%d,"schema":%s%s}`, id, compact(text), more))
}

func (f *fixture) last() string {
	r := f.log[len(f.log)-1]
	return string(r.Key) + " " + string(r.Value)
}

func (f *fixture) change(c Change) (Outcome, error) {
	f.t.Helper()
	d, err := f.Decide(c)
	for _, r := range d.Records {
		if err == nil {
			f.want(f.append(r), nil)
		}
	}
	return d.Outcome, err
}

// draftOf returns a draft with a text and further fields in JSON.
func draftOf(text string, more ...string) (d Draft) {
	if err := json.Unmarshal([]byte("{"+strings.Join(more, ",")+"}"), &d); err != nil {
		panic(err)
	}
	d.Text = text
	return d
}

func (f *fixture) registerWith(c Change) any {
	f.t.Helper()
	c.Kind = Register
	o, err := f.change(c)
	if err != nil {
		return or(0, err)
	}
	return one(*o.Version, nil)
}

func (f *fixture) add(subject, text string, more ...string) any {
	f.t.Helper()
	return f.registerWith(Change{Subject: subject, Draft: draftOf(text, more...)})
}

// drop deletes a version, or the subject if version is 0.
func (f *fixture) drop(subject string, version int32, permanent bool) any {
	f.t.Helper()
	kind := DeleteVersion
	if version == 0 {
		kind = DeleteSubject
	}
	o, err := f.change(Change{Kind: kind, Subject: subject, Version: version, Permanent: permanent})
	return or(o.Deleted, err)
}

func (f *fixture) purge(subject string, version int32) any {
	f.t.Helper()
	f.drop(subject, version, false)
	return f.drop(subject, version, true)
}

func (f *fixture) configure(subject, request string) any {
	f.t.Helper()
	c := Change{Kind: SetSettings, Subject: subject}
	f.want(json.Unmarshal([]byte(request), &c.Settings), nil)
	o, err := f.change(c)
	return or(string(compact(o.Taken)), err)
}

func (f *fixture) mode(subject string, mode Mode, force bool) any {
	f.t.Helper()
	o, err := f.change(Change{Kind: SetMode, Subject: subject, Mode: mode, Force: force})
	return or(o.Mode, err)
}

func (f *fixture) latest(subject string) Version {
	f.t.Helper()
	v, err := f.Version(subject, Latest, Live)
	f.want(err, nil)
	return v
}

func refersTo(subject string, version int) string {
	return fmt.Sprintf(`"references":[{"name":"R","subject":%q,"version":%d}]`, subject, version)
}
