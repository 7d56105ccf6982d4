package setting

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// Context is what settings depend on besides their State.
type Context struct {
	Values        // the defaults of the request, whose timeouts are also upper limits
	Postgres bool // selects the settings of PostgreSQL's dialect
	User     string
	Admin    bool
	// MayAssume checks new values of SessionUser and Role. If it is nil, the next statement does.
	MayAssume func(sessionUser, role string) error
}

// The definitions of each dialect, by their names in lower case.
var (
	inKalam    = byName(commonDefinitions, roleDefinitions, kalamDefinitions)
	inPostgres = byName(commonDefinitions, roleDefinitions, postgresDefinitions)
)

func byName(lists ...[]definition) map[string]*definition {
	all := map[string]*definition{}
	for _, d := range slices.Concat(lists...) {
		all[strings.ToLower(d.name)] = &d
	}
	return all
}

func (c *Context) definitions() map[string]*definition {
	if c.Postgres {
		return inPostgres
	}
	return inKalam
}

// Names returns the names of all settings except custom ones and the roles, in order.
func (c *Context) Names() []string {
	names := slices.Sorted(maps.Keys(c.definitions()))
	names = slices.DeleteFunc(names, func(name string) bool { return c.definitions()[name].assumes })
	for i, name := range names {
		names[i] = c.Spelling(name)
	}
	return names
}

// Spelling returns a name with the letter case of its definition.
func (c *Context) Spelling(name string) string {
	if d, err := c.find(name); err == nil {
		return d.name
	}
	return name
}

func (c *Context) find(name string) (*definition, error) {
	name = strings.ToLower(name)
	if d := c.definitions()[name]; d != nil {
		return d, nil
	}
	if IsCustom(name) {
		return custom(name), nil
	}
	return nil, c.errUnknown(name)
}

func (c *Context) errUnknown(name string) error {
	p := problem.New(problem.UnknownSetting, "there is no session setting %.100q", name)
	if c.Postgres {
		p = problem.New(problem.UnknownSetting, "unrecognized configuration parameter %.100q", name)
	}
	if closest := suggest.Closest(name[:min(len(name), maxName)], c.Names()); closest != "" {
		return p.WithHint("did you mean %s?", closest)
	}
	return p.WithHint("SHOW ALL lists them")
}
