package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/write"
)

// notify runs NOTIFY and pg_notify.
func (p *processor) notify(ctx context.Context, channel, payload string) error {
	if !p.InStoredRoutine && !p.mayUseChannels() {
		return errChannels
	}
	if err := p.driver.Writer.Require(ctx, feature.Routines, "NOTIFY"); err != nil {
		return err
	}
	return p.atCommit(func(all *notify.Pending) error { return all.Notify(p.Local.ProcessID, channel, payload) })
}

func orEmpty(text datum.Value) string {
	if text.IsNull() {
		return ""
	}
	return text.Str()
}

func (p *processor) listen(channel string) error {
	if p.Local.Listener == nil {
		return problem.New(problem.Unsupported, "LISTEN needs a connection with PostgreSQL's protocol").WithHint("other clients can subscribe to a query")
	}
	if !p.mayUseChannels() {
		return errChannels
	}
	return p.atCommit(func(all *notify.Pending) error { return all.Listen(p.Local.Listener, channel, true) })
}

// unlisten runs UNLISTEN. An empty channel stands for all.
func (p *processor) unlisten(channel string) error {
	l := p.Local.Listener
	if l == nil || p.terms.Interactive() == nil && len(l.Channels()) == 0 {
		return nil
	}
	return p.atCommit(func(all *notify.Pending) error { return all.Listen(l, channel, false) })
}

func (p *processor) atCommit(add func(*notify.Pending) error) error {
	if err := p.terms.Check(write.Needs{Transaction: true}); err != nil {
		return err
	}
	return p.terms.Interactive().AtCommit(add)
}

// mayUseChannels reports whether the caller is trusted with all channels, which have neither privileges
// nor policies.
func (p *processor) mayUseChannels() bool {
	return p.Caller.Login.Scope == nil && !p.driver.Sessions.IsEndUser(&p.Caller)
}

var errChannels = problem.New(problem.Forbidden, "end users and restricted tokens can neither listen nor notify").
	WithHint("subscribe to a query, or notify from a trigger or function")

// listeningChannels returns pg_listening_channels with its current result.
func (p *processor) listeningChannels() []pgfunc.Signature {
	var names []*sqltree.Node
	for _, channel := range p.Local.Listener.Channels() {
		names = append(names, sqltree.String.With(channel))
	}
	f := constantFunction("pg_listening_channels() text", sqltree.Cast.With("TEXT[]", sqltree.Array.With("", names...)))
	f[0].Kind = pgfunc.SetReturning
	return f
}
