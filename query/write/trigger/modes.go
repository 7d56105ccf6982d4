package trigger

// Modes returns the effect of SET CONSTRAINTS on triggers. The map must not be modified.
func (m Mark) Modes() map[uint32]bool { return m.modes }

// WithModes returns m with a result of Modes.
func (m Mark) WithModes(modes map[uint32]bool) Mark {
	m.modes = modes
	return m
}
