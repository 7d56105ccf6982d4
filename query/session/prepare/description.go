package prepare

import (
	"cmp"
	"context"
	"weak"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
)

// SendDescription sends the columns and parameter types of a statement as a result without rows.
func (p Preparer) SendDescription(ctx context.Context, piece parse.Piece, out result.Sink) error {
	st, err := p.describe(ctx, piece, p.declaredByClient())
	if err != nil {
		return err
	}
	return result.Table{Columns: st.Columns}.Send(out, result.Summary{Position: p.engine.Log.Position(), Params: st.Params})
}

// declaredByClient returns the parameter types that a PostgreSQL client has declared for a statement within
// EXECUTE AS, with "" for those to be inferred. The types of its result may depend on them.
func (p Preparer) declaredByClient() []string {
	if !p.Enclosed {
		return nil
	}
	types := make([]string, len(p.ParamTypes))
	for i, oid := range p.ParamTypes {
		if t := pgvalue.Builtin(oid); t.OID != 0 && oid != pgvalue.Unknown {
			types[i] = t.Held.String()
		}
	}
	return types
}

// describe describes a statement without running it. declared has the types of its first parameters.
func (p Preparer) describe(ctx context.Context, piece parse.Piece, declared []string) (*call.Prepared, error) {
	d := &call.Prepared{Catalog: weak.Make(p.Catalog(p.engine.Materializer)), Namespace: p.Namespace}
	err := p.engine.Policies.Confirm(&p.Caller)
	if err == nil && piece.Locks() {
		piece, err = p.withoutLocks(piece)
	}
	if err == nil && !classify.IsDDL(piece) && !piece.UsesSession() {
		piece, err = piece.WithoutSequences()
	}
	if err != nil {
		return nil, err
	}
	parsed, err := parse.Parse(piece)
	if err != nil {
		return nil, err
	}
	if x, ok := parsed.Statement.(parse.Execute); ok {
		return p.find(ctx, x.Name)
	}
	if d.Params, err = p.paramTypes(ctx, piece, parsed.Statement, declared); err != nil {
		return nil, err
	}
	st := call.Statement{Call: new(*p.Call), Text: piece.Text()}
	for _, text := range []string{"1", "day", "UTC"} { // a function may need a unit or a time zone
		st.Params = samples(d.Params, text)
		columns, failed := p.engine.Columns(ctx, st, parsed.Statement)
		if d.Columns = columns; failed == nil || len(d.Params) == 0 {
			return d, failed
		}
		err = cmp.Or(err, failed)
	}
	return nil, err
}

// withoutLocks checks the privileges for the locking clause of a statement, and removes it.
func (p Preparer) withoutLocks(piece parse.Piece) (parse.Piece, error) {
	q, err := parse.ParseLocking(piece)
	for i := 0; err == nil && i < len(q.Tables); i++ {
		_, _, err = p.Writable(p.Catalog(p.engine.Materializer), q.Tables[i].Table, identity.Update)
	}
	if err != nil {
		return piece, err
	}
	return piece.Replace(parse.Part{End: len(piece.Text())}, piece.WithoutLocks())
}
