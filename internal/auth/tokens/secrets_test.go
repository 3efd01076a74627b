package tokens

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestIndex_finds_existing_tokens(t *testing.T) {
	b := NewIndex("key")
	env := metadata.Env{NewUUID: func() metadata.TopicID { return metadata.TopicID{1} }}
	img := &metadata.Image{}
	apply := func(op metadata.Operation) any {
		t.Helper()
		d, err := op.Decide(img, env)
		if err != nil {
			t.Fatal(err)
		}
		next, delta, err := img.Apply(img.Index+1, d.Records)
		if err != nil {
			t.Fatal(err)
		}
		img = next
		b.ApplyDelta(delta, img)
		return d.Result
	}
	id := apply(metadata.CreateToken{Owner: "User:alice", LifeMillis: 10, RenewMillis: 10}).(metadata.Token).ID
	if found, ok := b.Find(b.Secret(id)); !ok || found != id {
		t.Errorf("found %q", found)
	}
	if _, ok := b.Find(NewIndex("another key").Secret(id)); ok {
		t.Error("a token signed with another key is good")
	}
	apply(metadata.ChangeToken{ID: id, By: "User:alice", Millis: -1})
	if _, ok := b.Find(b.Secret(id)); ok || len(b.ids) > 0 {
		t.Error("a removed token is found")
	}
}
