package native

import "time"

// The tests must not depend on the speed of the machine.
func init() { completionTimeout = time.Minute }
