package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// LinkState is the state of a cluster link in one image: its latest sync, its topics, waves, groups and recoveries.
//
// A method that is named after a transition changes nothing itself. It returns a LinkChange, or for topics the
// operation MoveFollowed, which the caller sends to the controller. A wrong transition ends in an error: from
// LinkChange.Operations if this image rules it out, or from the controller if brokers may compete for it.
type LinkState struct {
	img  *Image
	link string
}

// LinkState returns the state of a link. It is empty if the link doesn't exist.
func (i *Image) LinkState(link string) LinkState { return LinkState{i, link} }

func (s LinkState) note(name string) string {
	text, _ := s.img.LinkNote(s.link, name)
	return text
}

func (s LinkState) notes(prefix string) map[string]string { return s.img.LinkNotes(s.link, prefix) }

// ofLink returns the value of a link's note.
func (t *table[V]) ofLink(s LinkState, name string) (V, bool) {
	return t.get(s.img, s.link+"/"+name, noteKey)
}

// LinkChange is the outcome of some transitions of a LinkState. The zero value changes nothing.
type LinkChange struct {
	// notes has the new texts. An empty one removes its note.
	notes map[string]string
	// expected has the texts that notes must still have at the controller.
	expected map[string]string
	// atomic is set if the change must be one operation, even if it seems to change nothing.
	atomic bool
	// err is set if a transition is wrong.
	err error
}

// maxNotesPerChange limits the notes in one operation, unless the change is atomic.
const maxNotesPerChange = 1000

// JoinChanges combines changes of one link. If one of them is wrong, none takes effect.
func JoinChanges(changes ...LinkChange) LinkChange {
	all := LinkChange{notes: map[string]string{}, expected: map[string]string{}}
	for _, c := range changes {
		maps.Copy(all.notes, c.notes)
		maps.Copy(all.expected, c.expected)
		all.atomic = all.atomic || c.atomic
		all.err = cmp.Or(all.err, c.err)
	}
	return all
}

// Operations returns the operations that store the change, given the link's current state. It returns an error if a
// transition is wrong.
func (c LinkChange) Operations(current LinkState) (ops []SetLinkNotes, _ error) {
	if c.err != nil {
		return nil, c.err
	}
	if c.atomic {
		return []SetLinkNotes{{Link: current.link, Notes: c.notes, If: c.expected}}, nil
	}

	isStored := func(name string) bool { return current.note(name) == c.notes[name] }
	for names := range slices.Chunk(slices.DeleteFunc(mapkeys.Sorted(c.notes), isStored), maxNotesPerChange) {
		op := SetLinkNotes{Link: current.link, Notes: map[string]string{}}
		for _, name := range names {
			op.Notes[name] = c.notes[name]
		}
		ops = append(ops, op)
	}
	return ops, nil
}

func setNote(name, text string) LinkChange { return LinkChange{notes: map[string]string{name: text}} }

func setNotes(prefix string, texts map[string]string) LinkChange {
	c := LinkChange{notes: map[string]string{}}
	for name, text := range texts {
		c.notes[prefix+name] = text
	}
	return c
}

// swapNote writes a note if it still has the old text. Otherwise the controller returns INVALID_UPDATE_VERSION.
func swapNote(name, old, text string) LinkChange {
	return LinkChange{notes: map[string]string{name: text}, expected: map[string]string{name: old}, atomic: true}
}

// replaceNotes makes the notes with a prefix equal to wanted.
func (s LinkState) replaceNotes(prefix string, wanted map[string]string) LinkChange {
	texts := s.notes(prefix)
	for name := range texts {
		texts[name] = ""
	}
	maps.Copy(texts, wanted)
	return setNotes(prefix, texts)
}

func (s LinkState) wrongTransition(format string, args ...any) LinkChange {
	return LinkChange{err: NewAPIError(kerr.InvalidRequest, "link %s %s", s.link, fmt.Sprintf(format, args...))}
}

// Report returns a report's text, or "". key is empty for a kind that has a single report.
func (s LinkState) Report(kind LinkReport, key string) string { return s.note(string(kind) + key) }

// Reports returns the reports of a kind by their keys.
func (s LinkState) Reports(kind LinkReport) map[string]string { return s.notes(string(kind)) }

// LiveReports returns the reports of a kind that unfenced brokers have written. The keys omit the broker.
func (s LinkState) LiveReports(kind LinkReport) map[string]string {
	reports := map[string]string{}
	for _, b := range s.img.Brokers() {
		if !b.Fenced {
			maps.Copy(reports, s.Reports(kind.Of(b.ID)))
		}
	}
	return reports
}

// SetReport writes a report. An empty text removes it.
func (s LinkState) SetReport(kind LinkReport, key, text string) LinkChange {
	return setNote(string(kind)+key, text)
}

// ClearReports removes the reports of a kind.
func (s LinkState) ClearReports(kind LinkReport) LinkChange { return s.replaceNotes(string(kind), nil) }
