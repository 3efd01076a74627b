package broker

import "os"

// bootIDFile holds a random ID that Linux generates at each boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// bootID returns an ID that changes with each boot of the operating system, or "" if the system has none.
func bootID() string {
	id, err := os.ReadFile(bootIDFile)
	if err != nil {
		return ""
	}
	return string(id)
}
