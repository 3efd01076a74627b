package config

const ownUI = "ui"

var consoleSettings = []ownSetting{
	{name: ownUI, argument: "write|read|off",
		doc: "What the console at --http may do, with the login and rights of --user. By default write where --control " +
			"is on, else off."},
}

// UI says what the console may do.
type UI string

const (
	// UIOff shows nothing.
	UIOff UI = "off"
	// UIRead shows, and changes nothing.
	UIRead UI = "read"
	// UIWrite also sends records, and changes settings and offsets.
	UIWrite UI = "write"
)

// console reads --ui.
func (b *builder) console(c *Config) (UI, error) {
	v, given := b.own[ownUI]
	switch {
	case len(c.Listeners) == 0, given && truth(v.joined()) == "false": // a controller alone; a YAML file's off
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
