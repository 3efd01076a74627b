package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// The values in the form of the private resource types.
var (
	formTopic  = TopicID{1, 15: 0xab}
	formBroker = BrokerInfo{ID: 2, Epoch: 41, Directory: DirectoryID{2, 15: 0xcd}, Incarnation: IncarnationID{3, 15: 0xef}}
	formACL    = ACL{ACLPattern{2, ACLPatternPrefixed, "orders "}, ACLEntry{"User:a b", "10.0.0.1", 3, ACLAllow}}
	formScram  = ScramCredential{Salt: []byte("salt"), StoredKey: []byte("stored"), ServerKey: []byte("server"),
		Iterations: 4096}
	formToken = Token{ID: "token", Owner: "User:a", Requester: "User:b", Renewers: []string{"User:c", "User:d"},
		IssuedMillis: 1, ExpiresMillis: 2, MaxMillis: 3}
	formController = ControllerInfo{ID: 7, Epoch: 8, Internal: "c7:9093", Directory: DirectoryID{4},
		Incarnation: IncarnationID{5}, Rack: "rack 1", ForbidsTopicDeletion: true}
	formDirs = DataDirs{Paths: []string{"/a", "/b"}, Cordoned: []string{"/b"}}
	formLoss = Loss{TopicID: formTopic, Object: "object", MayLackMarkers: true,
		Loss: storage.Loss{OffsetRange: storage.OffsetRange{Start: 3, End: 9}, Acknowledged: true}}
	formLink = Link{Name: "prod", From: []string{"s1:9092"}, Properties: map[string]string{"client.id": "c"},
		Topics: []string{"o.*"}, Exclude: []string{"other"}, SinceMillis: 1, BytesPerSecond: 2, IntervalMillis: 3,
		Groups: true, Rights: true, Writable: true, Forward: true, Paused: true, Restored: true, Ending: true}
	formMirror = MirrorTopic{Link: "prod", State: Sealed, SourceID: TopicID{6}, Reason: "reason", Ends: []int64{7},
		SealedMillis: 9, Promotion: Promotion{BegunMillis: 1, DeadlineMillis: 2, QuietMillis: 3, Force: true, Why: "why",
			Topics: 4, All: true, AcceptLoss: true, DirectQuietMillis: 5}}
)

// imageOfForm returns an image with the topic and the fenced broker that the form refers to.
func imageOfForm(t *testing.T) *Image {
	fenced := formBroker
	fenced.Fenced = true
	img, _ := mustApply(t, &Image{}, BrokerRecord{fenced}, TopicRecord{"orders", formTopic},
		PartitionRecord{formTopic, 0, PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1}})
	return img
}

// writeEveryKind stores a value of each kind with the code that a broker uses.
func writeEveryKind(t *testing.T) *Image {
	img := imageOfForm(t)
	apply := func(records ...Record) { img, _ = mustApply(t, img, records...) }
	do := func(op Operation) {
		env := adminEnv()
		env.Static, env.NowMillis = staticOf(t), 2000
		apply(testkit.Must(op.Decide(img, env)).Records...)
	}

	apply(expectTopic("later", ExpectedTopic{ID: formTopic, TakenMillis: 5}), formController.record(),
		FormationRecord("formation"), dataDirsRecord(&formBroker, formDirs), unfencedEpochRecord(&formBroker),
		wantReplicas(formTopic, 3), incompleteImportRecord(&Image{Index: 12}))
	do(CreateACLs{[]ACL{formACL}})
	do(AlterScramCredentials{Upsertions: []ScramUpsertion{{"alice", 1, formScram}}})
	do(AlterClientQuotas{Entities: []QuotaAlteration{{[]QuotaEntityPart{{QuotaUser, new("a b")}, {QuotaClientID, nil}},
		[]QuotaChange{{ProducerByteRate, new(1e9)}}}}})
	apply(formToken.records()...)
	do(ShareAuthority{Certificate: "PEM", SealedKey: "sealed"})
	apply(ConfigRecord{resourceCA.single(), "certificate", new("PEM")}.ForRestore(nil)...)
	apply(append(pinRecords(img, 2, VoterAdded), pinRecords(img, 3, VoterRemoved)...)...)
	do(MarkRebalanced{[]int32{2}})
	do(RecordBackup{1000})

	leaving := BrokerInfo{ID: 4, Directory: DirectoryID{7}}
	apply(BrokerRecord{leaving}, ConfigRecord{ConfigResource{ResourceBroker, "4"}, cordonedLogDirs, new("*")})
	apply(decommission(img, &leaving)...)

	do(SetLink{Link: formLink, New: true})
	do(SetLinkNotes{Link: "prod", Notes: map[string]string{"users": "alice"}})
	apply(formMirror.records("orders")...)

	do(SetRemoteStoreID{New: "store"})
	do(ClaimRemoteStore{Token: "a-1"})
	do(ClaimRemoteStore{Token: "a-2"})
	do(SetTieringState{Key: TieringLocation, New: "location"})
	do(ChangeTombstones{Add: []string{TopicDir(TopicID{8})}})
	apply(OptionalTieringRecord(), tieringSupportRecord(2, formBroker.Incarnation), holdRecord(formTopic, 0, new("")))

	apply(PartitionRecord{formTopic, 0, PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{2}, Leader: 2,
		LeaderEpoch: 4, Recovering: true}})
	apply(img.abandonedRecords(LogReport{TopicID: formTopic, Abandoned: AbandonedEpochs{5, 7, 100}})...)
	apply(img.uncomparedRecord(changedPartition{formTopic, 0}, UncomparedEpochs{8, 9}))
	do(ChangeLosses{TopicID: formTopic, Add: []Loss{formLoss}})
	return img
}

// privateForm has a line for each config of a private resource type.
func privateForm(img *Image) (form []byte) {
	for _, r := range img.Records() {
		if c, ok := r.(ConfigRecord); ok && c.Resource.Type < 0 {
			form = fmt.Appendf(form, "%d %q %q %q\n", c.Resource.Type, c.Resource.Name, c.Key, *c.Value)
		}
	}
	return form
}

// releasedKinds returns the records in the form, which it compares with what this version writes.
func releasedKinds(t *testing.T) (records []Record) {
	for line := range strings.Lines(string(released.Form(t, "private-kinds.txt", privateForm(writeEveryKind(t))))) {
		c := ConfigRecord{Value: new("")}
		testkit.Must(fmt.Sscanf(line, "%d %q %q %q", &c.Resource.Type, &c.Resource.Name, &c.Key, c.Value))
		records = append(records, c)
	}
	return records
}

func TestReleased_private_resource_types_keep_their_form(t *testing.T) {
	img, _ := mustApply(t, imageOfForm(t), releasedKinds(t)...)
	released.Filled(t, formLink)
	released.Filled(t, formMirror)

	kinds := map[int8]bool{}
	for _, r := range img.Resources() {
		kinds[r.Type] = true
	}
	both := func(value any, ok bool) []any { return []any{value, ok} }
	certificate, key := img.Authority()
	user := QuotaEntity{User: QuotaPart{true, "a b"}, ClientID: QuotaPart{Given: true}}
	for what, c := range map[string]struct{ got, want any }{
		"number of kinds": {len(kinds), 22},
		"expected topic":  {both(img.ExpectedTopic("later")), both(ExpectedTopic{formTopic, 5}, true)},
		"ACL":             {slices.Collect(img.ACLEntries(formACL.ACLPattern)), []ACLEntry{formACL.ACLEntry}},
		"SCRAM":           {both(img.ScramCredential("SCRAM-SHA-256", "alice")), both(formScram, true)},
		"quota":           {img.Quota(user), map[string]float64{ProducerByteRate: 1e9}},
		"token":           {both(img.Token("token")), both(formToken, true)},
		"controllers":     {img.Controllers(), []*ControllerInfo{&formController}},
		"formation":       {img.Formation(), "formation"},
		"CA":              {[]any{certificate, key, img.AuthorityRestored()}, []any{"PEM", "sealed", true}},
		"voter pins":      {[]VoterPin{img.VoterPin(2), img.VoterPin(3)}, []VoterPin{VoterAdded, VoterRemoved}},
		"rebalanced":      {img.Rebalanced(2), true},
		"decommissioned":  {img.Decommissioned(4, DirectoryID{7}), true},
		"backup":          {both(img.LastBackupMillis()), both(int64(1000), true)},
		"links":           {img.Links(), []Link{formLink}},
		"mirror topic":    {both(img.MirrorTopic("orders")), both(formMirror, true)},
		"link notes":      {img.LinkNotes("prod", ""), map[string]string{"users": "alice"}},
		"store":           {[]string{img.RemoteStoreID(), img.TieringState(TieringLocation)}, []string{"store", "location"}},
		"claims":          {img.RemoteStoreClaims(), []string{"a-1", "a-2"}},
		"tombstones":      {img.Tombstones(), []string{TopicDir(TopicID{8})}},
		"tiering support": {img.SupportsTiering(2, formBroker.Incarnation), true},
		"hold":            {img.ReplicasHeld(formTopic, 0), true},
		"unclean epoch":   {img.UncleanEpoch(formTopic, 0), int32(4)},
		"abandoned":       {img.abandonedEpochs(changedPartition{formTopic, 0}), AbandonedEpochs{5, 7, 100}},
		"uncompared":      {img.UncomparedEpochs(formTopic, 0), UncomparedEpochs{8, 9}},
		"unfenced epoch":  {img.UnfencedEpoch(img.Broker(2)), int64(41)},
		"data dirs":       {img.dataDirs(2, Env{}), formDirs},
		"losses":          {img.TopicLosses(formTopic), []Loss{formLoss}},
		"import":          {img.RecoveryID("other") != "", true},
		"wanted replicas": {growthTargets(img, staticOf(t))[0].replicas, 3},
	} {
		expect.Equal(t, what, c.got, c.want)
	}
}
