package main

import (
	"time"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

func (r *report) addTier(s *httpapi.TierStatus) {
	if s == nil {
		return
	}
	var lag int64
	var oldest httpapi.TierTopic
	var unreadable, failing []string
	for _, t := range s.Topics {
		lag += t.CopyLagBytes
		if t.UncopiedMillis > oldest.UncopiedMillis {
			oldest = t
		}
		if t.UnreadableSegments > 0 {
			unreadable = append(unreadable, t.Name)
		}
		if t.Error != "" {
			failing = append(failing, t.Name+" ("+t.Error+")")
		}
	}
	r.fact("tier", "%s of %s in the object store, %s to copy from this broker", progress.Bytes(s.Bytes),
		text.Counted(s.Partitions, "partition"), progress.Bytes(lag))
	if oldest.UncopiedMillis > 0 {
		r.fact("not uploaded", "the last %v of %s, the longest among the partitions that this broker leads",
			(time.Duration(oldest.UncopiedMillis) * time.Millisecond).Round(time.Second), oldest.Name)
	}
	// The store's error comes first: a wrong location also makes objects look lost.
	if s.Error != "" {
		r.problem("tiered storage is failing ("+s.Error+")", "records stay on disk until they are copied; see "+r.log)
	} else if len(failing) > 0 {
		r.problem("copying to tiered storage fails for "+text.Some(failing, 1), "see "+r.log)
	}
	if s.CheckProblem != "" {
		r.problem("a check of tiered storage has failed ("+s.CheckProblem+")", "run kbroker tier check on that broker")
	}
	r.warnings = append(r.warnings, s.Warnings...)
	if len(unreadable) > 0 {
		r.problem("tiered storage objects of "+text.Some(unreadable, 3)+" are missing or corrupt",
			"check the --tiered-storage location, then run kbroker tier check; "+r.log+" lists them")
	}
}
