package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRegisterController(t *testing.T) {
	after := func(img *Image, op Operation) *Image {
		t.Helper()
		d, err := op.Decide(img, adminEnv())
		testkit.Check(t, err)
		next, _ := mustApply(t, img, d.Records...)
		return next
	}
	c := ControllerInfo{ID: 7, Internal: "controller-7:9093", Directory: TopicID{1, 2}, Incarnation: TopicID{3}}
	img := after(adminImage(t, 2), RegisterController{Controller: c})
	first := *img.Controller(7)
	if c.Epoch = first.Epoch; first != c || first.Epoch < 1 {
		t.Fatalf("%+v", first)
	}
	if stored, err := DecodeSnapshot(img.EncodeSnapshot()); err != nil || len(stored.Controllers()) != 1 ||
		*stored.Controller(7) != first {
		t.Errorf("a snapshot has %+v, %v", stored.Controllers(), err)
	}
	released.Form(t, "controller.txt", fmt.Appendf(nil, "%d %s %s\n", resourceController, controllerKey,
		img.Configs(controllerResource(7))[controllerKey]))

	if d, err := (RegisterController{Controller: c}).Decide(img, adminEnv()); err != nil || len(d.Records) > 0 {
		t.Errorf("the same process registers twice: %+v, %v", d, err)
	}
	next, other := c, c
	next.Incarnation, other.Directory = TopicID{4}, TopicID{9}
	if again := after(img, RegisterController{Controller: next}); again.Controller(7).Epoch <= first.Epoch {
		t.Error("a new process has the epoch of the last one")
	}
	broker := func(id int32, directory TopicID) RegisterBroker {
		return RegisterBroker{Broker: BrokerInfo{ID: id, Directory: directory, Incarnation: TopicID{8}}}
	}
	for name, op := range map[string]Operation{
		"another controller": RegisterController{Controller: other}, "a broker": broker(7, other.Directory),
		"a broker's id": RegisterController{Controller: ControllerInfo{ID: 1, Directory: TopicID{9}}},
	} {
		if _, err := op.Decide(img, adminEnv()); !errors.Is(err, kerr.DuplicateBrokerRegistration) {
			t.Errorf("%s: %v", name, err)
		}
	}
	taken := after(img, RegisterController{Controller: other, TakesOver: true})
	if taken.Controller(7).Directory != other.Directory {
		t.Error("a new controller can't take the id over")
	}
	if both := after(img, broker(7, c.Directory)); both.Controller(7) != nil || both.Broker(7) == nil {
		t.Error("a controller can't become a broker")
	}
	if without := after(img, UnregisterBroker{BrokerID: 7}); without.Controller(7) != nil || *img.Controller(7) != first {
		t.Error("it is still registered")
	}
}
