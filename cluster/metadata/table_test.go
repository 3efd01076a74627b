package metadata

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestTables_decode_every_released_value(t *testing.T) {
	img, d := mustApply(t, imageOfForm(t), releasedKinds(t)...)
	expect.Equal(t, "undecodable values", img.NewlyUndecodable(&Image{}, d), nil)
}

func TestTables_keep_a_value_that_they_cannot_decode_and_report_it_once(t *testing.T) {
	var records []Record
	for _, r := range releasedKinds(t) {
		c := r.(ConfigRecord)
		if c.Resource.is(resourceACL) {
			c.Key = "?"
		}
		if len(appendDecoded(nil, resourceType(c.Resource.Type), storedConfig{c.Resource.Name, c.Key, *c.Value})) > 0 {
			c.Value = new("?")
			records = append(records, c)
		}
	}
	before := imageOfForm(t)
	img, d := mustApply(t, before, records...)
	expect.Equal(t, "reported values", len(img.NewlyUndecodable(before, d)), len(records))

	restarted := testkit.Must(DecodeSnapshot(img.EncodeSnapshot()))
	expect.Equal(t, "values in the snapshot", string(privateForm(restarted)), string(privateForm(img)))
	expect.Equal(t, "reported after a restart", len(restarted.NewlyUndecodable(&Image{}, restarted.FullDelta())),
		len(records))

	next, d := mustApply(t, img, uncleanEpochTable.set(encodeID(formTopic), "1", 5), records[0])
	expect.Equal(t, "reported after other changes", next.NewlyUndecodable(img, d), nil)

	exists := func(_ any, ok bool) bool { return ok }
	token, _ := img.Token("token")
	for what, c := range map[string]struct{ got, want any }{
		"expected topic":  {exists(img.ExpectedTopic("later")), false},
		"ACLs":            {[]int{len(slices.Collect(img.ACLEntries(formACL.ACLPattern))), img.NumACLs()}, []int{0, 1}},
		"SCRAM":           {exists(img.ScramCredential("SCRAM-SHA-256", "alice")), false},
		"quota":           {img.MatchingQuotas(nil, false)[0].Values, map[string]float64(nil)},
		"expired token":   {token.expired(1), true},
		"controller":      {[]any{len(img.Controllers()), img.Controller(7) == nil}, []any{0, true}},
		"voter pin":       {img.VoterPin(2), VoterPin("?")},
		"decommissioned":  {[]bool{img.Decommissioned(4, DirectoryID{}), img.hasDecommissioned(4)}, []bool{false, true}},
		"backup":          {exists(img.LastBackupMillis()), false},
		"links":           {[]any{len(img.Links()), img.HasLinks()}, []any{0, true}},
		"mirror topic":    {exists(img.MirrorTopic("orders")), false},
		"tiering support": {img.SupportsTiering(2, IncarnationID{}), false},
		"unclean epoch":   {img.UncleanEpoch(formTopic, 0), int32(-1)},
		"abandoned":       {img.abandonedEpochs(changedPartition{formTopic, 0}), AbandonedEpochs{}},
		"uncompared":      {img.UncomparedEpochs(formTopic, 0), UncomparedEpochs{}},
		"unfenced epoch":  {img.UnfencedEpoch(img.Broker(2)), int64(0)},
		"data dirs":       {img.dataDirs(2, Env{}), DataDirs{}},
		"losses":          {len(img.Losses(formTopic, 0)), 0},
		"wanted replicas": {len(growthTargets(img, staticOf(t))), 0},
	} {
		expect.Equal(t, what, c.got, c.want)
	}
}

func TestTables_follow_generated_batches_and_leave_older_images_unchanged(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	images, models := []*Image{{}}, []map[string]float64{{}}
	for range 200 {
		model := maps.Clone(models[len(models)-1])
		var batch []Record
		for range 1 + rng.IntN(8) {
			key := fmt.Sprint(rng.IntN(6))
			delete(model, key)
			switch rng.IntN(4) {
			case 0:
				batch = append(batch, ConfigRecord{resourceQuota.named("user"), key, new("?")})
			case 1:
				model[key] = rng.Float64()
				batch = append(batch, quotaTable.set("user", key, model[key]))
			default:
				batch = append(batch, quotaTable.remove("user", key))
			}
		}
		img, _ := mustApply(t, images[len(images)-1], batch...)
		images, models = append(images, img), append(models, model)
	}
	for n, img := range images {
		expect.Equal(t, fmt.Sprint("values of image ", n), maps.Collect(quotaTable.in(img, "user")), models[n])
	}
}

func TestImage_accessors_return_values_that_callers_may_change(t *testing.T) {
	loss := formLoss
	loss.Batches = []storage.LostBatch{{ProducerID: 1}}
	img, _ := mustApply(t, writeEveryKind(t), lossTable.set(encodeID(formTopic), "0", []Loss{loss}))
	read := func() (Link, MirrorTopic, []Loss, ScramCredential) {
		f, _ := img.MirrorTopic("orders")
		c, _ := img.ScramCredential("SCRAM-SHA-256", "alice")
		return img.Links()[0], f, img.Losses(formTopic, 0), c
	}

	l, f, losses, c := read()
	l.From[0], l.Topics[0], l.Exclude[0], l.Properties["client.id"] = "", "", "", ""
	f.Ends[0], losses[0].End, losses[0].Batches[0].ProducerID, c.Salt[0] = 0, 0, 0, 0

	l, f, losses, c = read()
	expect.Equal(t, "values", []any{l, f, losses, c}, []any{formLink, formMirror, []Loss{loss}, formScram})
}
