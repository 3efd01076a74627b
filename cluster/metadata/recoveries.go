package metadata

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

// The metadata index before the latest import that may have lacked records is stored as a config of a private resource
// type, so that older brokers keep it.
const incompleteImportKey = "index"

func incompleteImportRecord(img *Image) Record {
	return ConfigRecord{resourceIncompleteImport.single(), incompleteImportKey, new(strconv.FormatUint(img.Index, 10))}
}

// RecoveryID identifies the events through which the first partition of a topic may have lost acknowledged records,
// even if the topic doesn't exist. It changes with each such event, and is empty if the metadata knows of none.
func (i *Image) RecoveryID(topic string) string {
	var events strings.Builder
	if i.IsRestored() {
		fmt.Fprintln(&events, i.Formation())
	}
	if index, ok := i.Configs(resourceIncompleteImport.single())[incompleteImportKey]; ok {
		fmt.Fprintln(&events, "import", index)
	}
	if token := i.TieringState(TieringRolledBack); token != "" {
		fmt.Fprintln(&events, "rollback", token)
	}
	if t := i.Topic(topic); t != nil {
		if epoch := i.UncleanEpoch(t.ID, 0); epoch >= 0 {
			fmt.Fprintln(&events, "unclean election", epoch)
		}
		for _, loss := range i.Losses(t.ID, 0) {
			fmt.Fprintln(&events, "loss", loss.Start, loss.End)
		}
	}
	if events.Len() == 0 {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(events.String())))
}
