package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/manifest"
)

func TestPlanOpen_decides_what_happens_to_each_file(t *testing.T) {
	logFile := func(base int64) string { return offsetFile(base, suffixLog) }
	closed := []manifest.Record{{Entry: manifest.Entry{Start: 0, End: 10}}}
	listed := manifest.Stored{Found: true, Records: closed, DurableEnd: 10}
	for name, c := range map[string]struct {
		files    []string
		manifest manifest.Stored
		options  OpenOptions
		want     openPlan
	}{
		"removes leftovers and orphans, and nothing else": {
			files: []string{logFile(0), offsetFile(0, suffixIndex), offsetFile(7, suffixTxns), logFile(0) + suffixCleaned,
				logFile(3) + suffixDeleted, cutFileName(4, 1), manifest.File, "notes.txt"},
			want: openPlan{segments: []int64{0}, remove: []string{logFile(0) + suffixCleaned, offsetFile(7, suffixTxns)},
				removeIfUnused: []string{logFile(3) + suffixDeleted}},
		},
		"keeps the place and the indexes of a missing segment": {
			files: []string{offsetFile(0, suffixTxns)}, manifest: listed,
			want: openPlan{segments: []int64{0, 10}, missing: []int64{0, 10}, records: closed, recoveryPoint: 10, intactEnd: 10},
		},
		"sets aside a nested segment, and prefers the manifest's start": {
			files: []string{logFile(0), logFile(5), logFile(10)}, manifest: listed, options: OpenOptions{LogStart: 7},
			want: openPlan{segments: []int64{0, 10}, nested: []int64{5}, records: closed, recoveryPoint: 10, intactEnd: 10},
		},
		"doubts a start that only the file names show": {
			files: []string{logFile(5)}, options: OpenOptions{Replica: true},
			want: openPlan{segments: []int64{5}, start: manifest.Start{Offset: 5, Unverified: true}},
		},
		"ignores the unexplained start of an only replica": {
			files: []string{logFile(0)}, options: OpenOptions{OnlyCopy: true, ExpectManifest: true, LogStart: 7},
			want: openPlan{segments: []int64{0}, ignoredStart: 7},
		},
		"keeps the offsets of an only copy without files": {
			options: OpenOptions{OnlyCopy: true, RecoveryPoint: 3},
			want:    openPlan{segments: []int64{0}, missing: []int64{0}, recoveryPoint: 3, intactEnd: 3, requiredEnd: 3},
		},
	} {
		d := dirListing{keepsManifest: true, manifest: c.manifest}
		for _, file := range c.files {
			d.add(file)
		}
		expect.Equal(t, name+": the plan", planOpen(&d, &c.options), c.want)
	}
}
