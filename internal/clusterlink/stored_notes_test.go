package clusterlink

import (
	"context"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// The names and words of the notes as they are stored. Tests use them to start from a stored state.
const (
	partNote, unreachableNote, waveNote, promotedNote = "part/", "unreachable", "wave", "promoted/"
	lateNote, recoveredNote, recoveryLockNote         = "late/", "recovered/", "recovering"
	drainedNote, acceptedNote, transactionNote        = "drained/", "accepted/", "transaction/"
	groupStateNote, joinedNote, committedNote         = "groupstate/", "group/", "committed/"
	problemNote, eventNote, waitingNote, aclNote      = "trouble/", "event/", "waiting/", "acl/"

	partOK, notChecked = "ok", "not checked"

	groupSynced, groupBehind, groupWaiting, groupMoved     = "synced", "behind", "waiting", "moved"
	groupUnread, groupAhead, groupConflict, groupNotCopied = "unread", "ahead", "conflict", "not copied"
)

func brokerPrefix(kind string, broker int32) string { return fmt.Sprint(kind, broker, "/") }

func (l *scriptedLink) ownNote(kind string) string { return brokerPrefix(kind, l.Node.NodeID()) }

func (l *scriptedLink) note(name string) string {
	text, _ := l.w.Image().LinkNote(l.Name, name)
	return text
}

func (l *scriptedLink) writeNotes(ctx context.Context, notes map[string]string) error {
	_, err := l.do(ctx, metadata.SetLinkNotes{Link: l.Name, Notes: notes})
	return err
}

func (g GroupStatus) String() string { return strings.TrimSuffix(string(g.State)+": "+g.Detail, ": ") }
