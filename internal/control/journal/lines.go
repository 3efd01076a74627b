package journal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// maxLineNames is the maximum number of groups and topics that are listed in one line.
const maxLineNames = 4

// Lines describes the last n requests in one line each, oldest first. It omits successful heartbeats and empty fetches.
func (j *Journal) Lines(v View, n int) (lines []string) {
	names := j.names(v)
	entries, _ := j.read(new(reader))
	for _, e := range slices.Backward(entries) {
		if len(lines) == n {
			break
		}
		if !e.routine() {
			lines = append(lines, e.line(names))
		}
	}
	slices.Reverse(lines)
	return lines
}

func (e *entry) routine() bool {
	if !frequent[e.key] || e.key == int16(kmsg.Produce) || e.key == int16(kmsg.ShareAcknowledge) {
		return false
	}
	if e.end == wire.Closed || e.effects&wire.Withheld != 0 {
		return false
	}
	resp := e.decodeResponse()
	records := false
	switch fetched := resp.(type) {
	case *kmsg.FetchResponse:
		for _, t := range fetched.Topics {
			for _, p := range t.Partitions {
				records = records || len(p.RecordBatches) > 0
			}
		}
	case *kmsg.ShareFetchResponse:
		for _, t := range fetched.Topics {
			for _, p := range t.Partitions {
				records = records || len(p.Records) > 0
			}
		}
	}
	return !records && len(errorsOf(resp)) == 0
}

func (e *entry) line(names TopicNames) string {
	var about []string
	for _, r := range slices.Concat(rowsOf(e.decodeRequest()), rowsOf(e.decodeResponse())) {
		if r.Topic == "" && r.TopicID != [16]byte{} {
			r.Topic = names(r.TopicID)
		}
		for _, name := range []string{r.Group, r.TransactionalID, r.Topic} {
			if name != "" && len(about) < maxLineNames && !slices.Contains(about, name) {
				about = append(about, name)
			}
		}
	}
	return fmt.Sprintf("%s %s: %s: %s", e.time.Format("15:04:05.000"), cmp.Or(e.clientID, e.client.address),
		strings.TrimSpace(message.APIName(e.key)+" "+strings.Join(about, ", ")), e.result(names))
}

// result describes what the client got.
func (e *entry) result(names TopicNames) string {
	o := e.outcome()
	resp := e.sentResponse(o)
	var errors []string
	for _, code := range errorsOf(resp) {
		errors = append(errors, message.ErrorName(code))
	}

	result := cmp.Or(strings.Join(errors, ", "), o.unanswered, "ok")
	if effects := e.injectedEffects(); len(effects) > 0 {
		result += ", injected " + strings.Join(effects, " and ")
	}
	if offsets := offsetsOf(e.decodeRequest(), resp, names); offsets != "" {
		result += " (" + offsets + ")"
	}
	return result
}
