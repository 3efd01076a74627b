package clusterlink

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// notSynced is shown for the parts that a link doesn't sync once its wave is complete.
const notSynced = "not synced, because all topics are promoted"

// statusNotes returns Status.Notes.
func (l *link) statusNotes(img *metadata.Image) (notes []string) {
	if l.Restored && !l.Ending {
		notes = append(notes, l.RestoredNotice())
	}
	if isWaveComplete(img, l.Link) {
		notes = append(notes, "all topics are promoted, so the link creates no mirrors and syncs no ACLs or quotas. To "+
			"migrate further topics, select them with 'kbroker follow update'")
		if absent := l.state().Report(metadata.ReportAbsent, ""); absent != "" {
			notes = append(notes, "these selected topics exist only at the source: "+absent)
		}
	}
	if skipped := l.state().Report(metadata.ReportSkipped, ""); skipped != "" && len(l.Topics) == 0 {
		notes = append(notes, l.skippedNotice(skipped))
	}
	return notes
}

// skippedNotice describes the topics that the default selection skips.
func (l *link) skippedNotice(topics string) string {
	return fmt.Sprintf("these topics are not mirrored, because their names start with an underscore: %s. Run \"kbroker "+
		"follow update %s --topic '.*'\" to select them too, or leave them behind with an --exclude that doesn't match %s%s",
		topics, l.Name, schemasTopic, l.exclusionsReminder())
}

// exclusionsReminder follows the advice to exclude a topic. An update that omits the link's exclusions selects those
// topics, which starts the next wave of a promoted link.
func (l *link) exclusionsReminder() string {
	if len(l.Exclude) == 0 {
		return ""
	}
	return ". An update replaces the exclusions, so repeat the current ones: " + nameList(l.Exclude)
}

// emptiedNotice is the status of a link for which wasEmptied is true.
func (l *link) emptiedNotice() string {
	return fmt.Sprintf("all promoted topics were deleted here, so nothing is mirrored. Run 'kbroker follow resume %[1]s' "+
		"to start over, or 'kbroker follow stop %[1]s' to remove the link", l.Name)
}

// aclWarning returns Status.ACLWarning.
func (l *link) aclWarning(img *metadata.Image) string {
	if !l.Rights || l.Static.Authorizer() != nil {
		return ""
	}
	warning := "ACLs are copied but not enforced, because this cluster has no authorizer"
	if l.Link.Forward && !isWaveComplete(img, l.Link) {
		warning += ". Anyone who can connect here can write to the source through this link"
	}
	return warning
}
