package broker

import "os"

// bootIDFile holds a random id that Linux creates each time it starts.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// bootID returns an id that is different after each start of the operating system; empty if the system has none.
func bootID() string {
	id, err := os.ReadFile(bootIDFile)
	if err != nil {
		return ""
	}
	return string(id)
}
