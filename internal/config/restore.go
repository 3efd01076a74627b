package config

// Restore returns the snapshot file that a broker without data starts from, or "" if there is none.
func (c *Config) Restore() string { return c.own[ownRestore].joined() }
