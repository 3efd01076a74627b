package audit

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func denyRead(d *Denials, user, group string) {
	session := &auth.Session{Principal: auth.User(user), Host: netip.MustParseAddr("10.0.0.7")}
	d.Log(session, "JoinGroup", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, group)
}

func TestDenials_keep_names_on_one_bounded_line(t *testing.T) {
	var lines testkit.Lines
	denyRead(NewDenials(lines.Logger()), "eve\n host=1", strings.Repeat("g", 30_000))
	expect.Equal(t, "lines", lines.Take("request denied"), []string{`user="User:eve\\n host=1" host=10.0.0.7 ` +
		"operation=READ resource_type=GROUP resource=" + strings.Repeat("g", 512) + "... request=JoinGroup"})
}

func TestDenials_are_limited_for_each_client_and_in_total(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines testkit.Lines
		denials := NewDenials(lines.Logger())
		for range maxDenialLines {
			denyRead(denials, "alice", "billing")
		}
		expect.Equal(t, "lines of a client that retries", len(lines.Take("request denied")), maxEqualDenialLines)

		for i := range maxDenialLines {
			denyRead(denials, "bob", fmt.Sprint("group-", i))
		}
		expect.Equal(t, "lines of other denials", len(lines.Take("request denied")), maxDenialLines-maxEqualDenialLines)
		expect.Equal(t, "suppressed lines", denials.Suppressed(), maxDenialLines)
	})
}

// scripted returns a fixed outcome. Its images are empty, and the operation advances their index by entries.
type scripted struct {
	index, entries uint64
	result         any
	err            error
}

func (s *scripted) Image() *metadata.Image { return &metadata.Image{Index: s.index} }

func (s *scripted) Do(context.Context, metadata.Operation) (any, error) {
	s.index += s.entries
	return s.result, s.err
}

func TestChanges_log_what_the_images_cannot_rule_out(t *testing.T) {
	const unconfirmed = "change is unconfirmed and may still take effect"
	const line = "type=topic name=orders configs=1 keys=retention.ms"
	denied := metadata.NewAPIError(kerr.TopicAuthorizationFailed, "denied")
	reset := func(topic string) metadata.ConfigAlteration {
		return metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic},
			Changes: []metadata.ConfigChange{{Key: "retention.ms", Op: metadata.ConfigDelete}}}
	}
	op := metadata.AlterConfigs{Incremental: true, LocalErrors: []*metadata.APIError{nil, denied},
		Resources: []metadata.ConfigAlteration{reset("orders"), reset("secret")}}

	for name, c := range map[string]struct {
		node                 scripted
		altered, unconfirmed []string
	}{
		"nothing has changed": {node: scripted{result: op.LocalErrors}},
		"it has undone a concurrent change": {node: scripted{entries: 2, result: op.LocalErrors},
			altered: []string{line + ` user=internal host=""`}},
		"the controller rejects it": {node: scripted{err: denied}},
		"the wait times out": {node: scripted{err: context.DeadlineExceeded},
			unconfirmed: []string{`change="configs altered" ` + line +
				` error="context deadline exceeded" user=internal host=""`}},
	} {
		var lines testkit.Lines
		_, err := Changes{Log: lines.Logger(), By: Internal}.Do(t.Context(), &c.node, op)
		expect.ErrorIs(t, name, err, c.node.err)
		expect.Equal(t, name+": changes", lines.Take("configs altered"), c.altered)
		expect.Equal(t, name+": unconfirmed changes", lines.Take(unconfirmed), c.unconfirmed)
	}
}

func TestChanges_are_never_dropped(t *testing.T) {
	var lines testkit.Lines
	for range 2 * maxDenialLines {
		Changes{Log: lines.Logger(), By: Internal}.GroupDeleted("billing")
	}
	expect.Equal(t, "lines", len(lines.Take("group deleted")), 2*maxDenialLines)
}

func TestKeyList_is_bounded(t *testing.T) {
	var keys []string
	for i := range 2 * maxKeys {
		keys = append(keys, fmt.Sprint(i))
	}
	listed := strings.Split(keyList(keys).Value.String(), ",")
	expect.Equal(t, "the end of the list", listed[maxKeys:], []string{"..."})
}
