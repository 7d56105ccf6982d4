package setting

import "kalamlog.dev/kalam/internal/security/identity"

// customCache has the result of State.Custom for some texts.
type customCache struct {
	of       *texts
	settings *identity.Settings
}

// Custom returns the custom settings, or nil if there are none.
func (s *State) Custom() *identity.Settings {
	if len(s.custom) == 0 {
		return nil
	}
	if s.cache.of != s.texts || len(s.cache.settings.Values()) != len(s.custom) {
		values := make(map[string]string, len(s.custom))
		for name := range s.custom {
			values[name] = s.texts.get(name, "")
		}
		s.cache = customCache{s.texts, identity.NewSettings(values)}
	}
	return s.cache.settings
}

// IsCustom reports whether a name in lower case is that of a custom setting.
func IsCustom(name string) bool { return inPostgres[name] == nil && customName.MatchString(name) }
