package pgdriver

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/routine/invoke"
	"kalamlog.dev/kalam/query/write"
)

// CopyTable is the Task that returns the rows of a table for COPY TO. Without Columns it omits
// generated columns.
type CopyTable struct {
	Schema, Name string
	Columns      []string
}

func (t CopyTable) resolve(p *processor) (r *pgcatalog.Relation, columns []pgvalue.Column, err error) {
	c := p.visibleCatalog()
	if r, err = p.view(c).Relation(t.Schema, t.Name); err != nil {
		return nil, nil, err
	}
	generated := map[string]bool{}
	if table, err := c.Table(r.Namespace, r.Name); err == nil {
		for _, i := range table.GeneratedColumns() {
			generated[table.Schema().Columns[i].Name] = true
		}
	}
	for _, c := range r.Columns {
		if len(t.Columns) == 0 && !c.Hidden && !generated[c.Name] {
			columns = append(columns, c.Column)
		}
	}
	for n, name := range t.Columns {
		named := func(name string) int {
			return slices.IndexFunc(r.Columns, func(c pgcatalog.Column) bool { return c.Name == name })
		}
		if named(catalog.EscapedName(name)) >= 0 {
			name = catalog.EscapedName(name)
		}
		i := named(name)
		switch {
		case i < 0:
			return nil, nil, problem.New(problem.UnknownColumn, "column %q of relation %q does not exist", name, t.Name)
		case generated[name]:
			return nil, nil, problem.New(problem.GeneratedAlways, "column %q is a generated column", name).WithState("42P10")
		case slices.Contains(t.Columns[:n], t.Columns[n]):
			return nil, nil, problem.New(problem.DuplicateColumn, "column %q specified more than once", name)
		}
		columns = append(columns, r.Columns[i].Column)
	}
	return r, columns, nil
}

func (t CopyTable) run(ctx context.Context, p *processor, _ parse.Piece, out result.Sink) error {
	r, columns, err := t.resolve(p)
	if err != nil {
		return err
	}
	table, names := sqlquote.Ident(t.Name), make([]string, len(columns))
	if t.Schema != "" {
		table = sqlquote.Ident(t.Schema) + "." + table
	}
	for i, c := range columns {
		names[i] = sqlquote.Ident(c.Name) + " AS " + sqlquote.Ident(catalog.UnescapedName(c.Name))
	}
	if stored := p.visibleCatalog().TableNamed(r.Namespace, r.Name); stored != nil && stored.Kind == catalog.Events {
		table += " ORDER BY _offset" // in which they can be appended again
	}
	pieces, err := parse.SplitVerbatim("SELECT " + strings.Join(names, ", ") + " FROM ONLY " + table)
	if err != nil {
		return err
	}
	return p.run(WithTask(ctx, nil), pieces[0], nil, out)
}

// CopyFrom is the Task that inserts the rows of COPY FROM.
type CopyFrom struct {
	Table CopyTable
	// Steps and Atomic are set by the option ATOMIC. Without it, the setting kalam.copy_atomic applies.
	Steps, Atomic bool
	// Open is called when the statement is ready for the rows. It must not use the session.
	Open func(ctx context.Context, columns []pgvalue.Column) (write.Source, error)
	// Failure is set if the statement fails after Open.
	Failure *write.CopyError
}

func (t *CopyFrom) run(ctx context.Context, p *processor, piece parse.Piece, out result.Sink) error {
	switch {
	case t.Failure != nil: // the engine repeats a statement after some errors, but the rows are gone
		return t.Failure
	case p.Local.ReadOnly():
		return problem.New(problem.ReadOnlyTransaction, "cannot execute COPY FROM in a read-only transaction")
	case t.Steps && p.terms.Transaction != nil:
		return problem.New(problem.WrongState, "COPY with ATOMIC false cannot run inside a transaction block").WithState("25001")
	}
	if err := p.driver.Policies.RefreshCatalogOf(ctx, &p.Caller, p.CatchUp); err != nil {
		return err
	}
	r, columns, err := t.Table.resolve(p)
	if err != nil {
		return err
	} else if len(columns) == 0 {
		return problem.New(problem.Unsupported, "COPY FROM needs at least one column")
	}
	if r.IsCronJobs() {
		return t.copyJobs(ctx, p, columns, out)
	}
	insert := parse.Insert{Table: parse.TableName{Namespace: r.Namespace, Name: r.Name}, ColumnPositions: make([]int, len(columns)), OverridesSystem: true}
	for i, c := range columns {
		insert.Columns, columns[i].Name = append(insert.Columns, c.Name), catalog.UnescapedName(c.Name)
	}
	c, terms := *p.Call, p.terms
	c.Host, c.Translated, c.Defaults = p.host, true, p.localDefaults()
	c.Postgres, terms.Steps = false, t.Steps || !t.Atomic && terms.Transaction == nil && p.Local.Settings.CopyInSteps
	own, err := invoke.WithDefaults(ctx, &c, c.Catalog(p.driver.Materializer), insert)
	if err == nil {
		open := func() (write.Source, error) { return t.Open(ctx, columns) }
		err = p.driver.Writes.Copy(ctx, call.Statement{Call: own, Text: piece.Text()}, terms, insert, open, out)
	}
	t.Failure, _ = errors.AsType[*write.CopyError](err)
	return p.disclose(err)
}
