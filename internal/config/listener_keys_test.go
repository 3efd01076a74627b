package config

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLookupBroker_CFGAPI_02_finds_settings_with_a_listener_prefix(t *testing.T) {
	for name, want := range map[string]string{ // listener, the broker's setting and its type; empty if unknown
		"listener.name.in.max.connections":                           "in max.connections INT",
		"listener.name.in.scram-sha-256.sasl.jaas.config":            "in sasl.jaas.config PASSWORD",
		"listener.name.in.sasl.jaas.config":                          "in sasl.jaas.config PASSWORD",
		"listener.name.in.plain.connections.max.reauth.ms":           "in connections.max.reauth.ms LONG",
		"listener.name.in.oauthbearer.sasl.oauthbearer.scope":        "in sasl.oauthbearer.scope STRING",
		"listener.name.in.plain.sasl.oauthbearer.scope":              "",
		"listener.name.in.ssl.keystore.password":                     "in ssl.keystore.password PASSWORD",
		"max.connections":                                            " max.connections INT",
		"listener.name.in.no.such":                                   "",
		"listener.name.in":                                           "",
		"listener.name..max.connections":                             "",
		"listener.name.in.":                                          "",
		"no.such":                                                    "",
		"listener.name.in.listener.name.in.max.connections":          "",
		"listener.name.max.connections":                              "",
		"listener.name.in.plain.sasl.server.callback.handler.classs": "",
	} {
		k, ok := LookupBroker(name)
		got := ""
		if ok {
			listener, base := SplitListenerName(name)
			got = fmt.Sprintf("%s %s %s", listener, base, k.Type)
			if k.Name != name {
				t.Errorf("the key of %s is named %s, want the same name", name, k.Name)
			}
		}
		if got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if k, _ := LookupBroker("listener.name.in.ssl.keystore.password"); !k.Sensitive {
		t.Error("a listener's secret is shown")
	}
	for name, want := range map[string]bool{
		"sasl.oauthbearer.jwks.endpoint.url": true, "oauthbearer.sasl.server.callback.handler.class": true,
		"plain.sasl.jaas.config": true, "sasl.enabled.mechanisms": true, "ssl.keystore.location": true,
		"oauthbearer.sasl.oauthbearer.expected.audience": true,
		"sasl.kerberos.kinit.cmd":                        false, "socket.send.buffer.bytes": false,
	} {
		if k, _ := LookupBroker("listener.name.in." + name); k.Effect != want {
			t.Errorf("whether a listener's %s has an effect: got %t, want %t", name, k.Effect, want)
		}
	}
	expect.Equal(t, "the setting's name for a listener", ListenerName("INTERNAL", "max.connections"),
		"listener.name.internal.max.connections")
}

func TestResolve_CFGAPI_02_listener_setting_falls_back_to_the_broker_setting(t *testing.T) {
	const name = "listener.name.in.max.connections"
	static, err := NewStatic(Setting{Name: name, Value: "5"}, Setting{Name: "max.connections", Value: "50"})
	testkit.Check(t, err)
	k, _ := LookupBroker(name)
	shown := func(l Layers) (s string) {
		e := l.Resolve(k)
		s = fmt.Sprint(*e.Value, " from ", e.Source)
		for _, synonym := range e.Synonyms {
			s += fmt.Sprintf(", %s=%s %d", synonym.Name, *synonym.Value, synonym.Source)
		}
		return s
	}
	l := Layers{Static: static}
	if got, want := shown(l), "5 from 4, "+name+"=5 4, max.connections=50 4, max.connections=2147483647 5"; got != want {
		t.Errorf("at the start:\n%s\nwant\n%s", got, want)
	}
	if n, set := l.Listener("IN", "max.connections"); n != 5 || !set {
		t.Errorf("max.connections of listener IN: got %d, set=%t, want 5, set=true", n, set)
	}
	if n, set := l.Listener("OUT", "max.connections"); set {
		t.Errorf("max.connections of listener OUT: got %d, want it unset", n)
	}
	l.Cluster = map[string]string{name: " 7 ", "max.connections": "70"}
	if got, want := shown(l), "7 from 3, "+name+"= 7  3, max.connections=70 3, "+name+
		"=5 4, max.connections=50 4, max.connections=2147483647 5"; got != want {
		t.Errorf("set for the cluster:\n%s\nwant\n%s", got, want)
	}
	l.Broker = map[string]string{name: "9"}
	if n, _ := l.Listener("IN", "max.connections"); n != 9 {
		t.Errorf("max.connections of listener IN, set for the broker: got %d, want 9", n)
	}
}

func TestNew_CFGB_18_listener_limits_are_accepted_and_shown(t *testing.T) {
	c, err := New(Given{Own: map[string][]string{"data-dir": {MemoryDataDir}}, Kafka: map[string]string{
		"listener.name.plaintext.max.connections": "5", "listener.name.plaintext.ssl.keystore.password": "secret",
		"listener.name.plaintext.plugin": "x",
	}})
	testkit.Check(t, err)
	shown := map[string]string{}
	for _, s := range c.Effective(false) {
		shown[s.Name] = fmt.Sprint(s.Value, " ", s.Ignored)
	}
	for name, want := range map[string]string{"listener.name.plaintext.max.connections": "5 false",
		"listener.name.plaintext.ssl.keystore.password": "[hidden] false", "listener.name.plaintext.plugin": ""} {
		if shown[name] != want {
			t.Errorf("%s is %q, want %q", name, shown[name], want)
		}
	}
	if _, err := New(Given{Own: map[string][]string{"data-dir": {MemoryDataDir}},
		Kafka: map[string]string{"listener.name.plaintext.max.connections": "x"}}); err == nil {
		t.Error("a listener's max.connections=x: got no error, want one")
	}
}

func TestReference_states_when_settings_apply(t *testing.T) {
	for name, want := range map[string]string{
		"max.connections": "immediately", "num.partitions": "at startup", "listeners": "at startup",
		"num.recovery.threads.per.data.dir": "at startup", "log.segment.bytes": "immediately",
	} {
		k, _ := Lookup(Broker, name)
		if got := k.applies(); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	k, _ := Lookup(Topic, "segment.bytes")
	expect.Equal(t, "when segment.bytes applies", k.applies(), "immediately")
}
