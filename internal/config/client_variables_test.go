package config

import "testing"

func TestEnvironment_accepts_the_variables_of_clients(t *testing.T) {
	b := &builder{}
	err := b.readEnvironment(map[string]string{"KBROKER_BROKER": "localhost:9092", "KBROKER_URL": "http://localhost:9644"})
	if err != nil || len(b.unknown) > 0 {
		t.Errorf("reading the environment: got error %v and the unknown variables %q, want neither", err, b.unknown)
	}
}
