package java

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestOwnTools compares kbroker's tools with Kafka's where one plain broker isn't enough: the scripts of testdata/own,
// each with the brokers that it needs. KBROKER_OWN_TOOLS=configs,scripts runs scripts of testdata/tools instead, which
// is quicker than TestTools for whoever works on a tool.
func TestOwnTools(t *testing.T) {
	t.Parallel()
	proc.NeedKafka(t)
	stages := map[string]func(*testing.T) stage{"three_brokers": threeBrokers, "two_disks": twoDisks,
		"tokens": withTokens, "transactions": withTransactions, "formatters": withOddRecords,
		"streams_reset": func(t *testing.T) stage { return oneBroker(t) }}
	folder := "own"
	if areas := os.Getenv("KBROKER_OWN_TOOLS"); areas != "" {
		folder, stages = "tools", map[string]func(*testing.T) stage{}
		for area := range strings.SplitSeq(areas, ",") {
			stages[area] = func(t *testing.T) stage { return oneBroker(t, slices.Concat(sameSettings, kafkaShSettings)...) }
		}
	}
	var scripts []script
	for area := range stages {
		scripts = append(scripts, readScript(t, filepath.Join("testdata", folder, area+".steps"), area))
	}
	slices.SortFunc(scripts, func(a, b script) int { return strings.Compare(a.area, b.area) })
	all := findTools(t, scripts)
	theirs := startJVM(t, "kbroker", all, "", "")
	own := &jvm{name: "own", dir: t.TempDir()}
	if folder == "tools" { // these scripts have tools that only Kafka has
		own = startJVM(t, "own", all, "", "")
	}
	own.own = &ownTools{program: proc.Binary(t), background: map[string]*background{}}
	excuses := readKnown(t, filepath.Join("testdata", folder, "own.tsv"))
	for _, sc := range scripts {
		t.Run(sc.area, func(t *testing.T) {
			s := stages[sc.area](t)
			theirs.turnTo(s)
			if sc.area != "formatters" { // it changes nothing
				s = stages[sc.area](t)
			}
			own.turnTo(s)
			results, err := runScript(t, sc, []*jvm{theirs, own})
			reportOwn(t, sc, theirs, own, results, excuses)
			testkit.Check(t, err)
		})
	}
}

// turnTo has the next steps run against other brokers.
func (j *jvm) turnTo(s stage) {
	j.broker, j.logDir = s.addr, s.logs
	j.vars = map[string]string{"bootstrap": s.addr, "dir": j.dir, "logs": s.logs}
}
