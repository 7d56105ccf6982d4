package postgres

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// block adds implicit transactions and the lifetime of portals to the session's transaction.
type block struct {
	conn     *conn
	implicit bool // the open transaction ends with the Query message, or at Sync
	failed   bool // the client was sent the error that has failed the transaction
	changes  int  // counts the statements that may have changed definitions or settings

	began      int // objects.serial at the end of the previous transaction
	savepoints []savepoint
}

type savepoint struct {
	name   string
	serial int
}

// run runs a statement that controls the transaction. It needs no slot, since it may release locks.
func (b *block) run(ctx context.Context, sql string) error {
	return withoutPosition(b.conn.runAdmitted(ctx, query.Request{SQL: sql}, new(description)))
}

// check refuses the statements that a failed transaction does not allow.
func (b *block) check(st *statement) error {
	if b.failed && st.sql != "" && st.tag != "COMMIT" && st.tag != "ROLLBACK" {
		return errAborted
	}
	return nil
}

func (b *block) commitImplicit(ctx context.Context) error {
	if !b.implicit {
		return nil
	}
	err := withoutPosition(b.conn.runAdmitted(ctx, query.Request{SQL: "COMMIT"}, &rowWriter{conn: b.conn})) // it can have warnings
	if err == nil {
		b.ended(true)
	}
	return err
}

// fail records that the client was sent an error.
func (b *block) fail(ctx context.Context) {
	if b.conn.session.Fail(ctx); b.implicit {
		if err := b.run(ctx, "ROLLBACK"); err != nil {
			b.conn.end(err)
		}
	}
	if b.failed = b.conn.session.Status() != query.Idle; !b.failed {
		b.ended(false)
	}
}

// ended closes the portals that do not outlive a transaction.
func (b *block) ended(committed bool) {
	b.conn.objects.closePortals(func(p *portal) bool { return p.options&cursorHold == 0 || !committed && p.serial > b.began })
	b.implicit, b.failed, b.savepoints, b.began = false, false, nil, b.conn.objects.serial
}

// control runs a statement that begins or ends a transaction or a savepoint, and returns its tag.
func (b *block) control(ctx context.Context, st *statement, out query.Sink) (tag string, err error) {
	sql, tag := st.sql, st.tag
	switch {
	case b.implicit && st.control == parse.BeginWord:
		return tag, b.makeExplicit(ctx, st)
	case b.implicit && (st.control != parse.CommitWord && st.control != parse.RollbackWord || chains(sql)):
		return "", problem.New(problem.NoTransaction, "this %s statement can only be used in transaction blocks", tag)
	case b.implicit:
		b.conn.notice(result.NoTransactionWarning)
	case b.failed && tag == "COMMIT": // but if the client has seen no error, as after a timeout, COMMIT fails
		sql, tag = "ROLLBACK"+sql[parse.TokenAt(sql, 0).End:], "ROLLBACK"
	}
	if err := b.conn.runAdmitted(ctx, query.Request{SQL: sql}, out); err != nil {
		return "", err
	}
	switch st.control {
	case parse.BeginWord:
	case parse.CommitWord, parse.RollbackWord:
		b.ended(tag == "COMMIT")
	default:
		b.trackSavepoint(st)
	}
	return tag, nil
}

func chains(sql string) bool { return parse.TokenAt(sql, findOuter(sql, "and").End).Is("chain") }

// makeExplicit runs BEGIN in an implicit transaction, whose statements become part of the new one.
func (b *block) makeExplicit(ctx context.Context, st *statement) error {
	modes := parse.TokenAt(st.sql, parse.TokenAt(st.sql, 0).End)
	if modes.Is("transaction") || modes.Is("work") {
		modes = parse.TokenAt(st.sql, modes.End)
	}
	err := st.checkSyntax()
	if err == nil && modes.Kind != parse.TokenEnd {
		err = b.run(ctx, "SET TRANSACTION "+st.sql[modes.Start:])
	}
	b.implicit = err != nil
	return err
}

// trackSavepoint follows a successful SAVEPOINT, RELEASE or ROLLBACK TO.
func (b *block) trackSavepoint(st *statement) {
	var name string
	for t := range parse.Tokens(st.sql) {
		name = t.Name()
	}
	if st.control == parse.SavepointWord {
		b.savepoints = append(b.savepoints, savepoint{strings.Clone(name), b.conn.objects.serial})
		return
	}
	b.failed = false
	for i, s := range slices.Backward(b.savepoints) {
		if s.name != name {
			continue
		}
		if st.control == parse.RollbackToWord {
			b.conn.objects.closePortals(func(p *portal) bool { return p.serial > s.serial })
			i++
		}
		b.savepoints = b.savepoints[:i]
		return
	}
}
