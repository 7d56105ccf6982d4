// Package setting implements the settings of a SQL session, and how transactions undo them.
package setting

import (
	"cmp"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

// Values holds a value for each setting. A zero field selects the default.
type Values struct {
	LockTimeout, StatementTimeout, IdleTransaction time.Duration

	Schema, ApplicationName string
	SessionUser, Role       string
	CopyInSteps             bool
	DefaultReadOnly         bool

	defaultIsolation string
	zone             *time.Location
	notation         pgvalue.Notation
	encoding         *pgvalue.Encoding
	encodingName     string
	texts            *texts
}

// State is the settings of a session. The zero value has the defaults, and a copy is a savepoint.
type State struct {
	Values        // in effect
	kept   Values // in effect after COMMIT
	before Values // in effect after ROLLBACK

	open, started        bool
	readOnly, deferrable bool
	isolation            string

	initial Values              // in effect after RESET ALL
	startup map[string][]string // the assignments that made initial
	custom  map[string]bool     // the custom names that were ever set, which no rollback removes
	cache   customCache
}

// Modes are the properties of a transaction.
type Modes struct {
	Isolation            string
	ReadOnly, Deferrable bool
}

// Repeatable reports whether all statements read one snapshot.
func (m Modes) Repeatable() bool {
	return m.Isolation == "repeatable read" || m.Serializable()
}

// Serializable reports whether the commit validates the reads.
func (m Modes) Serializable() bool { return m.Isolation == "serializable" }

// With returns the modes after a BEGIN or SET TRANSACTION.
func (m Modes) With(x parse.Transaction) Modes {
	return Modes{cmp.Or(x.Isolation, m.Isolation), *cmp.Or(x.ReadOnly, &m.ReadOnly), *cmp.Or(x.Deferrable, &m.Deferrable)}
}

// Modes returns the modes of the open transaction, or else the defaults.
func (s *State) Modes() Modes {
	if s.open {
		return s.LastModes()
	}
	return Modes{cmp.Or(s.defaultIsolation, readCommitted), s.DefaultReadOnly, s.texts.get("default_transaction_deferrable", "") == "on"}
}

// LastModes returns the modes of the latest transaction, even if that has ended.
func (s *State) LastModes() Modes {
	return Modes{cmp.Or(s.isolation, readCommitted), s.readOnly, s.deferrable}
}

// SetModes changes the modes of the open transaction.
func (s *State) SetModes(m Modes) error {
	if s.started && m.Isolation != s.isolation {
		return problem.New(problem.WrongState, "the isolation level must be set before any query or savepoint").WithState("25001")
	}
	s.isolation, s.readOnly, s.deferrable = m.Isolation, m.ReadOnly, m.Deferrable
	return nil
}

// Begin starts a transaction.
func (s *State) Begin(m Modes) {
	s.before, s.open = s.kept, true
	s.isolation, s.readOnly, s.deferrable = m.Isolation, m.ReadOnly, m.Deferrable
}

// FixIsolation prevents further changes of the transaction's isolation level.
func (s *State) FixIsolation() { s.started = true }

// RollbackTo returns to an earlier copy of s.
func (s *State) RollbackTo(saved State) {
	saved.custom = s.custom
	*s = saved
}

// SizeSince estimates the memory that a copy of s does not share with an earlier one.
func (s *State) SizeSince(earlier *State) int {
	if s.texts == earlier.texts {
		return 0
	}
	return s.texts.size() + s.kept.texts.size()
}

// End ends the transaction, if there is one.
func (s *State) End(committed bool) {
	if s.open && !committed {
		s.kept = s.before
	}
	s.Values, s.open, s.started = s.kept, false, false
}

// ResetAll runs RESET ALL, which keeps the roles.
func (s *State) ResetAll() {
	for _, v := range []*Values{&s.Values, &s.kept} {
		user, role := v.SessionUser, v.Role
		*v = s.initial
		v.SessionUser, v.Role = user, role
	}
}

// Discard resets all settings, including the roles.
func (s *State) Discard() { s.Values, s.kept = s.initial, s.initial }

// Configure sets a value and makes it the default. It must precede all other changes.
func (s *State) Configure(name, value string, c *Context) error {
	x := parse.SetSetting{Name: name, Values: []string{strings.Clone(value)}}
	if effective, err := s.Set(x, c); !effective {
		return err
	}
	if d, _ := c.find(name); d.partial { // Set has found it
		x.Values = []string{d.show(s, c)}
	}
	if s.startup == nil {
		s.startup = map[string][]string{}
	}
	s.initial, s.startup[c.Spelling(name)] = s.Values, x.Values
	return nil
}

// Set changes a setting. It reports false if the change has no effect, because it needs a transaction.
func (s *State) Set(x parse.SetSetting, c *Context) (effective bool, err error) {
	d, err := c.find(x.Name)
	if err == nil {
		err = s.admit(d, x.Values)
	}
	if err != nil {
		return false, err
	}
	if len(x.Values) == 0 && c.Postgres {
		x.Values = s.startup[d.name]
	}
	now, later := *s, State{Values: s.kept, initial: s.initial}
	if err := d.set(&now, x.Values); err != nil {
		return false, err
	}
	if d.name == replicationRole && now.IsReplica() && !c.Admin {
		return false, problem.New(problem.Forbidden, "permission denied to set parameter %q", d.name)
	}
	if d.assumes && c.MayAssume != nil {
		if err := c.MayAssume(now.SessionUser, now.Role); err != nil {
			return false, err
		}
	}
	if x.Local || d.local {
		if s.open {
			*s = now
		}
		return s.open, nil
	}
	if d.partial {
		x.Values = []string{d.show(&now, c)}
	}
	if err := d.set(&later, x.Values); err != nil {
		return false, err
	}
	s.Values, s.kept = now.Values, later.Values
	return true, nil
}

// admit checks that d can be assigned, and registers a custom name.
func (s *State) admit(d *definition, values []string) error {
	switch {
	case d.set == nil:
		return problem.New(problem.InvalidSetting, "parameter %q cannot be changed", d.name).WithState("55P02")
	case len(values) > 1 && !d.list:
		return problem.New(problem.InvalidSetting, "%s takes only one value", d.name)
	case !d.custom || s.custom[d.name]:
	case len(s.custom) == maxCustom:
		return problem.New(problem.TooExpensive, "a session can have at most %d custom settings", maxCustom)
	case s.custom == nil:
		s.custom = map[string]bool{d.name: true}
	default:
		s.custom[d.name] = true
	}
	return nil
}

// Show returns the value in effect.
func (s *State) Show(name string, c *Context) (string, error) {
	d, err := c.find(name)
	if err != nil {
		return "", err
	}
	if d.custom && !s.custom[d.name] {
		return "", c.errUnknown(name)
	}
	return d.show(s, c), nil
}

// Within returns the shorter of two timeouts, where 0 means none.
func Within(timeout, limit time.Duration) time.Duration {
	if timeout == 0 || limit > 0 && limit < timeout {
		return limit
	}
	return timeout
}
