package server

import (
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/query"
)

// settingsOf returns the configuration as rows of system.settings.
func settingsOf(c config.Config) []query.Setting {
	var all []query.Setting
	values := c.Redacted().Values()
	for _, k := range c.Keys() {
		all = append(all, query.Setting{Name: k.Name, Value: values[k.Name], Default: k.Default(), Description: k.Doc})
	}
	return all
}
