package database

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session/profile"
	"kalamlog.dev/kalam/query/session/setting"
)

// maxValueBytes bounds a value, because users can store their own settings in the catalog.
const maxValueBytes = 4 << 10

// set changes the default settings of a role. database is empty without IN DATABASE.
func set(ctx context.Context, s *object.Statement, role, database string, x *pg.VariableSetStmt) error {
	settings := &setting.Context{Postgres: true}
	name := settings.Spelling(strings.ToLower(x.Name))
	if err := cmp.Or(checkDatabase(database), maySet(s, role, name)); err != nil {
		return err
	}
	added, err := assignment(s, settings, name, x)
	if err != nil {
		return err
	}
	replaced := func(old string) bool {
		other, _, _ := strings.Cut(old, "=")
		return other == name || name == "" && maySet(s, role, other) == nil
	}
	return edit(ctx, s, func(p *profile.Profile) {
		list := &p.Settings
		if database != "" {
			list = &p.InDatabase
		}
		*list = slices.Clone(*list)
		if i := slices.IndexFunc(*list, replaced); i >= 0 && added != nil {
			(*list)[i] = added[0]
		} else {
			*list = append(slices.DeleteFunc(*list, replaced), added...)
		}
	}, role)
}

// maySet lets users change their own settings and those of the roles that they manage, except for the
// custom ones.
func maySet(s *object.Statement, role, name string) error {
	if l := &s.Caller.Login; role == s.Caller.Name && !rights.IsPredefined(role) && role != rights.Anonymous && !l.Foreign && l.Scope == nil && !setting.IsCustom(name) {
		return nil
	}
	if c := s.View().Catalog; c.Rights().CreatesRoles(&s.Caller) && c.Rights().Role(role) != nil && !c.Rights().Protected(role) && !setting.IsCustom(name) {
		return nil
	}
	return s.RequireAdmin("change custom settings and the settings of other roles")
}

// assignment checks the new value of a setting, and returns it as name=value. A reset has none.
func assignment(s *object.Statement, settings *setting.Context, name string, x *pg.VariableSetStmt) ([]string, error) {
	if x.Kind == pg.VariableSetKind_VAR_RESET_ALL {
		return nil, nil
	}
	change, err := setting.Assignment(x)
	if x.Kind == pg.VariableSetKind_VAR_SET_CURRENT {
		change = &parse.SetSetting{Name: name, Values: []string{""}}
		change.Values[0], err = s.Local.Settings.Show(name, settings)
	}
	if err != nil {
		return nil, err
	}
	change.Name = name // refuses the forms that assign several settings
	if _, err := new(setting.State).Set(*change, settings); err != nil || len(change.Values) == 0 {
		return nil, err
	}
	value := strings.Join(change.Values, ", ")
	if len(value) > maxValueBytes {
		return nil, problem.New(problem.TooExpensive, "a default setting can have at most %d bytes", maxValueBytes)
	}
	return []string{name + "=" + value}, nil
}
