package metadata

import (
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCordoned_judges_another_broker_by_its_own_directories(t *testing.T) {
	both := []string{"/a", "/b"}
	for name, c := range map[string]struct {
		registered DataDirs
		dynamic    *string
		want       bool
	}{
		"no cordon":                         {DataDirs{Paths: both}, nil, false},
		"all paths":                         {DataDirs{Paths: both}, new("/b, /a"), true},
		"one of two paths":                  {DataDirs{Paths: both}, new("/a"), false},
		"a directory that has been removed": {DataDirs{Paths: []string{"/b"}}, new("/a"), false},
		"all paths at startup":              {DataDirs{Paths: both, Cordoned: both}, nil, true},
		"a static cordon that was lifted":   {DataDirs{Paths: both, Cordoned: []string{"*"}}, new(""), false},
		"an older broker with some paths":   {DataDirs{}, new("/a"), false},
		"an older broker with all cordoned": {DataDirs{}, new("*"), true},
	} {
		t.Run(name, func(t *testing.T) {
			register := RegisterBroker{Broker: BrokerInfo{ID: 2, Incarnation: someID(1)}, DataDirs: c.registered}
			_, img := decide[BrokerRegistration](t, adminImage(t, 1), register)
			if c.dynamic != nil {
				img, _ = mustApply(t, img, ConfigRecord{ConfigResource{ResourceBroker, "2"}, cordonedLogDirs, c.dynamic})
			}
			// The controller's own cordon says nothing about other brokers.
			static := testkit.Must(config.NewStatic(config.Setting{Name: cordonedLogDirs, Value: "*"}))

			expect.Equal(t, "Cordoned", img.Cordoned(2, Env{NodeID: 1, Static: static}), c.want)
		})
	}
}

func TestCordoned_ignores_the_directories_of_an_earlier_process(t *testing.T) {
	register := RegisterBroker{Broker: BrokerInfo{ID: 2, Incarnation: someID(1)},
		DataDirs: DataDirs{Paths: []string{"/a"}, Cordoned: []string{"/a"}}}
	_, img := decide[BrokerRegistration](t, adminImage(t, 1), register)

	_, restarted := decide[BrokerRegistration](t, img, RegisterBroker{Broker: BrokerInfo{ID: 2, Incarnation: someID(2)}})
	expect.Equal(t, "Cordoned after a registration without directories", restarted.Cordoned(2, adminEnv()), false)

	removal := testkit.Must(UnregisterBroker{BrokerID: 2}.Decide(img, adminEnv()))
	unregistered, _ := mustApply(t, img, removal.Records...)
	expect.Equal(t, "stored directories after UnregisterBroker", unregistered.Configs(brokerDataDirs), nil,
		cmpopts.EquateEmpty())
}
