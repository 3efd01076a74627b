package config

import "testing"

func TestMachineMemory_is_known_on_this_system(t *testing.T) {
	if limit, _ := MachineMemory(); limit < 16<<20 || limit > 1<<50 {
		t.Errorf("the machine has %d bytes, want between 16 MiB and 1 PiB", limit)
	}
}
