package interbroker

import "github.com/twmb/franz-go/pkg/kmsg"

// shareReloadTag identifies an empty tagged field that kbroker adds to a ReadShareGroupStateSummary request, from
// format version 18 on. It tells the leader of the listed partitions that the group's state there has been initialized.
// An older broker skips it, so that the request only reads.
const shareReloadTag = 19_648

// SetShareReload makes the request ask the partitions' leader to reload their state, instead of asking for a summary.
func SetShareReload(r *kmsg.ReadShareGroupStateSummaryRequest) {
	r.UnknownTags.Set(shareReloadTag, nil)
}

// IsShareReload reports whether SetShareReload was called for a request.
func IsShareReload(r *kmsg.ReadShareGroupStateSummaryRequest) (is bool) {
	r.UnknownTags.Each(func(tag uint32, _ []byte) { is = is || tag == shareReloadTag })
	return is
}
