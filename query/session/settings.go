package session

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/session/setting"
)

// WithSettings returns the context and the call of one statement.
func WithSettings(ctx context.Context, c *call.Call) (context.Context, *call.Call, context.CancelFunc) {
	s := &c.Local.Settings
	if s.Schema != "" {
		c = new(*c)
		c.Namespace = s.Schema
	}
	if s.LockTimeout > 0 {
		ctx = lock.WithTimeout(ctx, s.LockTimeout)
	}
	if a := c.Local.Locks(); a.Active() {
		ctx = lock.WithPartner(ctx, a.ID())
	}
	if s.StatementTimeout == 0 {
		return ctx, c, func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, s.StatementTimeout)
	return ctx, c, cancel
}

// SettingContext returns the defaults and the caller on which the settings of c depend.
func (m *Manager) SettingContext(c *call.Call) *setting.Context {
	return &setting.Context{
		Values:   setting.Values{StatementTimeout: c.Timeout, IdleTransaction: m.IdleTransaction, Schema: c.Namespace},
		Postgres: c.Postgres, User: c.Caller.SignedIn().Name, Admin: c.Caller.Admin,
		MayAssume: func(sessionUser, role string) error { return m.mayAssume(c, sessionUser, role) },
	}
}

// Set runs SET or RESET.
func Set(s *setting.State, x *parse.SetSetting, c *setting.Context) (warnings []string, err error) {
	for ; x != nil; x = x.Next {
		if x.Name == "" {
			s.ResetAll()
		} else if effective, err := s.Set(*x, c); !effective {
			return []string{"this statement has no effect outside a transaction"}, err
		}
	}
	return nil, nil
}

// Show runs SHOW for one setting, or for all if name is empty.
func Show(s *setting.State, name string, c *setting.Context) (result.Table, error) {
	text := datum.Text.String()
	if name != "" {
		value, err := s.Show(name, c)
		return result.Table{Columns: []result.Column{{Name: c.Spelling(name), Type: text}}, Rows: [][]datum.Value{{datum.TextOf(value)}}}, err
	}
	t := result.Table{Columns: []result.Column{{Name: "name", Type: text}, {Name: "setting", Type: text}}}
	for _, name := range c.Names() {
		value, _ := s.Show(name, c) // the name exists
		t.Rows = append(t.Rows, []datum.Value{datum.TextOf(name), datum.TextOf(value)})
	}
	return t, nil
}

// CheckWritable refuses a change in a read-only transaction. A translation is checked instead of its source.
func CheckWritable(c *call.Call, piece parse.Piece) error {
	if !c.Local.ReadOnly() || c.Describe || c.Postgres || piece.UsesSession() || classify.ReadsOnly(piece) {
		return nil
	}
	if !c.Local.Settings.Modes().ReadOnly {
		return checkMaintenance(piece)
	}
	return problem.New(problem.ReadOnlyTransaction, "a read-only transaction can neither change nor lock anything")
}
