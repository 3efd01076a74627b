package config

import "testing"

func TestControl_does_not_bypass_authentication_or_ACLs(t *testing.T) {
	authorizer := "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	for _, c := range []struct {
		name string
		args []string
		want bool
	}{
		{"dev", nil, true},
		{"production", []string{"--profile=production"}, false},
		{"production, wanted", []string{"--profile=production", "--control=on"}, true},
		{"dev, unwanted", []string{"--control=off"}, false},
		{"with an authorizer", []string{authorizer}, false},
		{"with an authorizer, wanted", []string{authorizer, "--control=on"}, true},
		{"with an authorizer and users", []string{authorizer, "--user=alice:secret"}, true},
		{"with certificates", []string{"--set=ssl.client.auth=required"}, false},
		{"with certificates on one listener", []string{"--set=listener.name.plaintext.ssl.client.auth=required"}, false},
		{"with users", []string{"--user=alice:secret"}, true},
	} {
		got := mustLoad(t, given{args: c.args})
		if got.Control != c.want || (got.UI == UIWrite) != c.want {
			t.Errorf("%s: control %t and console %s, want %t", c.name, got.Control, got.UI, c.want)
		}
		if got.AdvertisedAtRunTime != (c.want && got.Profile == ProfileDev) {
			t.Errorf("%s: got AdvertisedAtRunTime=%t, want %t", c.name, got.AdvertisedAtRunTime, !got.AdvertisedAtRunTime)
		}
	}
}
