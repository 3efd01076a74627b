package config

const ownUI = "ui"

var consoleSettings = []ownSetting{
	{name: ownUI, argument: "write|read|off",
		doc: "Access level of the web console at --http. The console authenticates the users defined with --user and " +
			"enforces their ACLs. The default is write if --control is on, and off otherwise."},
}

// UI is the access level of the console.
type UI string

const (
	// UIOff disables the console.
	UIOff UI = "off"
	// UIRead makes the console read-only.
	UIRead UI = "read"
	// UIWrite also allows producing records and changing configs and offsets.
	UIWrite UI = "write"
)

// console parses --ui.
func (b *builder) console(c *Config) (UI, error) {
	v, given := b.own[ownUI]
	switch {
	case len(c.Listeners) == 0, given && normalizeBool(v.joined()) == "false":
		// The console is off on a dedicated controller. The value false also turns it off, because YAML parses an unquoted
		// "off" as false.
		v.values = []string{string(UIOff)}
	case !given:
		v = ownValue{values: []string{string(UIOff)}, origin: b.own[ownControl].origin}
		if c.Control {
			v.values[0] = string(UIWrite)
		}
	}
	b.own[ownUI] = v
	choice, err := b.oneOf(ownUI, string(UIWrite), string(UIRead), string(UIOff))
	return UI(choice), err
}
