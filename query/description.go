package query

import (
	"cmp"
	"context"
	"weak"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/admin"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/classify"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/setting"
	"kalamlog.dev/kalam/query/topic"
	"kalamlog.dev/kalam/query/write"
)

// sendDescription sends the columns and parameter types of a statement as a result without rows.
func (p preparer) sendDescription(ctx context.Context, piece parse.Piece, out Sink) error {
	st, err := p.describe(ctx, piece, nil)
	if err != nil {
		return err
	}
	return result.Table{Columns: st.Columns}.Send(out, Summary{Position: p.engine.Log.Position(), Params: st.Params})
}

// describe describes a statement without running it. declared has the types of its first parameters.
func (p preparer) describe(ctx context.Context, piece parse.Piece, declared []string) (*call.Prepared, error) {
	d := &call.Prepared{Catalog: weak.Make(p.Catalog(p.engine.Materializer)), Namespace: p.Namespace}
	err := p.engine.CheckCaller(&p.Caller)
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
		d, _, err = p.find(ctx, x.Name)
		return d, err
	}
	if d.Params, err = p.paramTypes(ctx, piece, parsed.Statement, declared); err != nil {
		return nil, err
	}
	st := call.Statement{Call: new(*p.Call), Text: piece.Text()}
	for _, text := range []string{"1", "day", "UTC"} { // a function may need a unit or a time zone
		st.Params = samples(d.Params, text)
		columns, failed := p.columns(ctx, st, parsed.Statement)
		if d.Columns = columns; failed == nil || len(d.Params) == 0 {
			return d, failed
		}
		err = cmp.Or(err, failed)
	}
	return nil, err
}

// withoutLocks checks the privileges for the locking clause of a statement, and removes it.
func (p preparer) withoutLocks(piece parse.Piece) (parse.Piece, error) {
	q, err := parse.ParseLocking(piece)
	for i := 0; err == nil && i < len(q.Tables); i++ {
		_, _, err = p.Writable(p.Catalog(p.engine.Materializer), q.Tables[i].Table, identity.Update)
	}
	if err != nil {
		return piece, err
	}
	return piece.Replace(parse.Part{End: len(piece.Text())}, piece.WithoutLocks())
}

// columns returns the result columns of a statement, or nil if it returns no rows.
func (p preparer) columns(ctx context.Context, st call.Statement, statement parse.Statement) ([]Column, error) {
	switch x := statement.(type) {
	case parse.Select:
		return p.engine.reads.Describe(ctx, st.Call, x.Text)
	case parse.Insert, parse.Update, parse.Delete, parse.Merge, parse.Truncate:
		return p.engine.writes.Describe(ctx, st, x)
	case parse.Explain:
		return new(read.Explanation).Table().Columns, nil
	case parse.ShowSetting:
		t, err := session.Show(&p.Local.Settings, x.Name, new(setting.Context))
		return t.Columns, err
	case parse.Show, parse.ShowCreate, parse.Describe: // these change nothing
		t, _, err := p.engine.answer(ctx, st, x, write.Terms{})
		return t.Columns, err
	case parse.Decode:
		columns, err := p.engine.reads.Describe(ctx, st.Call, x.Query.Text)
		return topic.DecodedColumns(columns), st.Inner(err, x.Query.Text)
	case parse.Take:
		return p.engine.writes.DescribeTake(st, x)
	case parse.CreateToken:
		return define.TokenColumns, nil
	case parse.RepairTable:
		return admin.RepairColumns, nil
	case parse.CheckStorage:
		return admin.StorageCheckColumns, nil
	case parse.ResetOffsets:
		return describe.Offsets(nil).Columns, nil
	case parse.FlushTable, parse.CompactTable, parse.Purge:
		return admin.JobResult("").Columns, nil
	case parse.ExecuteAs, parse.Subscribe:
		return nil, problem.New(problem.Unsupported, "this statement cannot be described without running it").At(1)
	}
	return nil, nil
}
