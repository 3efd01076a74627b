package metadata

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRegisterController_gives_a_node_ID_to_one_data_directory(t *testing.T) {
	after := func(img *Image, op Operation) *Image {
		t.Helper()
		d, err := op.Decide(img, adminEnv())
		testkit.Check(t, err)
		next, _ := mustApply(t, img, d.Records...)
		return next
	}
	c := ControllerInfo{ID: 7, Internal: "controller-7:9093", Directory: DirectoryID{1, 2}, Incarnation: IncarnationID{3}}
	img := after(adminImage(t, 2), RegisterController{Controller: c})
	first := *img.Controller(7)
	if first.Epoch < 1 {
		t.Fatalf("epoch of the registration: got %d, want at least 1", first.Epoch)
	}
	c.Epoch = first.Epoch
	expect.RequireEqual(t, "registered controller", first, c)

	stored, err := DecodeSnapshot(img.EncodeSnapshot())
	expect.RequireNoError(t, "decoding the snapshot", err)
	expect.Equal(t, "controllers in the snapshot", stored.Controllers(), []*ControllerInfo{&first})
	expect.Equal(t, "controller 7 in the snapshot", stored.Controller(7), &first)
	released.Form(t, "controller.txt", fmt.Appendf(nil, "%d %s %s\n", resourceController, controllerKey,
		img.Configs(resourceController.named("7"))[controllerKey]))

	d, err := RegisterController{Controller: c}.Decide(img, adminEnv())
	expect.ErrorIs(t, "second registration of the same process", err, nil)
	expect.Equal(t, "records of the second registration", d.Records, nil, cmpopts.EquateEmpty())

	next, other := c, c
	next.Incarnation, other.Directory = IncarnationID{4}, DirectoryID{9}
	if epoch := after(img, RegisterController{Controller: next}).Controller(7).Epoch; epoch <= first.Epoch {
		t.Errorf("epoch of a new process: got %d, want more than %d", epoch, first.Epoch)
	}

	broker := func(id int32, directory DirectoryID) RegisterBroker {
		return RegisterBroker{Broker: BrokerInfo{ID: id, Directory: directory, Incarnation: IncarnationID{8}}}
	}
	for name, op := range map[string]Operation{
		"another controller with its ID":  RegisterController{Controller: other},
		"a broker with its ID":            broker(7, other.Directory),
		"a controller with a broker's ID": RegisterController{Controller: ControllerInfo{ID: 1, Directory: DirectoryID{9}}},
	} {
		_, err := op.Decide(img, adminEnv())
		expect.ErrorIs(t, "registration of "+name, err, kerr.DuplicateBrokerRegistration)
	}

	taken := after(img, RegisterController{Controller: other, TakesOver: true})
	expect.Equal(t, "directory ID after a takeover", taken.Controller(7).Directory, other.Directory)

	asBroker := after(img, broker(7, c.Directory))
	expect.Equal(t, "controller 7 after it registered as a broker", asBroker.Controller(7), nil)
	expect.Equal(t, "broker 7 is registered", asBroker.Broker(7) != nil, true)

	without := after(img, UnregisterBroker{BrokerID: 7})
	expect.Equal(t, "controller 7 after UnregisterBroker", without.Controller(7), nil)
	expect.Equal(t, "controller 7 in the earlier image", *img.Controller(7), first)
}

func TestRegisterController_stores_that_topic_deletion_is_forbidden(t *testing.T) {
	for _, rack := range []string{"", "a b"} {
		c := ControllerInfo{ID: 7, Internal: "controller-7:9093", Rack: rack, ForbidsTopicDeletion: true}
		img, _ := mustApply(t, adminImage(t, 1), c.record())
		expect.Equal(t, "registered controller", img.Controller(7), &c)
		if rack == "" {
			stored := img.Configs(resourceController.named("7"))[controllerKey]
			released.Form(t, "controller-keeps-topics.txt", []byte(stored+"\n"))
		}
	}
}
