package policy

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// SettingRead returns one of settings that has a value and is named by the policies under which reader
// selects from tables, or "" if there is none.
func SettingRead(c *catalog.Catalog, reader identity.Caller, tables []*catalog.Table, settings map[string]string) string {
	names, seen := slices.Sorted(maps.Keys(settings)), map[*catalog.Table]bool{}
	for open := slices.Clone(tables); len(open) > 0; open = open[1:] {
		if seen[open[0]] {
			continue
		}
		seen[open[0]] = true
		policies, _ := authorize.For(c, reader).PoliciesFor(open[0], identity.Select)
		for _, p := range policies {
			sql := strings.ToLower(p.Using)
			for _, name := range names {
				if settings[name] != "" && strings.Contains(sql, builtin.SettingFunction) && strings.Contains(sql, "'"+name+"'") {
					return name
				}
			}
			open = append(open, tablesIn(c, p, p.Using)...)
		}
	}
	return ""
}
