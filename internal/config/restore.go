package config

// Restore returns the file with the snapshot that a broker without data starts from; empty if there is none.
func (c *Config) Restore() string { return c.own[ownRestore].joined() }
