package routine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write"
)

const maxVariants = 8

// form identifies a statement in a cache.
type form struct {
	plpgsql.Form
	readOnly bool
	confined bool   // see pgsql.Embedding
	table    uint32 // of a trigger's condition
	cast     castKey
}

// statement is a nested statement that is ready to run. It is immutable.
type statement struct {
	*pgdriver.Nested // nil if it cannot have variables
	piece            parse.Piece
	queries, writes  bool  // see pgsql.Embedding
	defines          bool  // it changes definitions, and copies no rows
	uses             []use // of $1, $2 and so on
	operands         operands
}

// run runs a nested statement, again if the catalog changes under it.
func (f *frame) run(ctx context.Context, key form, vars plpgsql.Variables, out result.Sink) (s *statement, _ error) {
	if c := &f.call.Caller; c.AllRows && !c.SeesAllUsers() && key.cast == (castKey{}) {
		key.confined, vars = true, withRowOwner{vars, c.RowOwner()}
	}
	err := f.base.Restarts.Replan(ctx, func() (err error) {
		var params []datum.Value
		s, params, err = f.find(f.followed(key), vars)
		if pgdriver.IsMissingName(err) && f.catalog().Committed() != f.names.Committed() {
			return cmp.Or(f.refresh(), restart.ErrCatalogChanged)
		}
		if err != nil {
			return err
		}
		return f.execute(ctx, s, params, out)
	})
	return s, err
}

// followed returns a statement of the body with the names of f.names. A rename may have changed
// them during the call, for example while that waited for the lock of the table.
func (f *frame) followed(key form) form {
	if f.atomic == nil {
		return key
	}
	current := f.names.Objects().ByID(f.atomic.ID)
	if current == nil || current == f.atomic {
		return key
	}
	old, errOld := catalog.DefinitionOf[routinedef.Definition](f.atomic)
	next, errNext := catalog.DefinitionOf[routinedef.Definition](current)
	if errOld != nil || errNext != nil || !next.Follows(old) {
		return key
	}
	before, _ := parse.SplitVerbatim(old.Body) // both were printed from trees
	after, _ := parse.SplitVerbatim(next.Body)
	if i := slices.IndexFunc(before, func(p parse.Piece) bool { return p.Text() == key.Text }); i >= 0 && len(before) == len(after) {
		key.Text = after[i].Text()
	}
	return key
}

// find returns the translation for the current types of the variables, and their values.
func (f *frame) find(key form, vars plpgsql.Variables) (*statement, []datum.Value, error) {
	variants, _ := f.cache.statements.get(key)
	for _, s := range variants {
		if params, ok := s.bind(key.Scope, vars); ok {
			return s, params, nil
		}
	}
	s, err := f.prepare(key, vars)
	if err != nil || s.Nested == nil {
		return s, nil, err
	}
	if s.Shareable && (key.Scope != nil || f.call.Relations == nil || key.cast != castKey{}) { // each trigger has its own scopes
		f.cache.statements.put(key, append([]*statement{s}, variants[:min(len(variants), maxVariants-1)]...))
		f.caches.grow(f.cache, len(key.Text)+len(s.SQL))
	}
	params, _ := s.bind(key.Scope, vars)
	return s, params, nil
}

func (f *frame) prepare(key form, vars plpgsql.Variables) (*statement, error) {
	pieces, err := parse.SplitVerbatim(key.Text)
	if err != nil || len(pieces) != 1 {
		return nil, cmp.Or[error](err, problem.New(problem.SyntaxError, "expected one statement"))
	}
	s := &statement{piece: pieces[0], defines: isDefinition(pieces[0])}
	if !takesVariables(s.piece) {
		if key.readOnly {
			return nil, pgsql.ErrNotReadOnly(strings.ToUpper(s.piece.FirstWord()))
		}
		return s, nil
	}
	f.translations.Inc()
	b := binder{scope: key.Scope, vars: vars}
	e := &pgsql.Embedding{Variables: &b, Conflict: key.Conflict, Limit: key.Limit, ReadOnly: key.readOnly, Confined: key.confined && !s.defines}
	if c, ok := vars.(*conversion); ok {
		e.Result = &c.to
	}
	s.Nested, err = f.driver.Translate(f.call, s.piece, e)
	s.uses, s.queries, s.writes = b.uses, e.Queries, e.Writes
	if err == nil {
		s.operands.collect(cmp.Or(s.Query, s.Write), false)
	}
	return s, err
}

// takesVariables reports whether a statement is a query or a write, or contains one that it runs.
func takesVariables(p parse.Piece) bool {
	if p.FirstWord() == "create" {
		tree, _ := pgsql.Parse(p.Text()) // running the statement reports the error
		return tree.GetCreateTableAsStmt() != nil
	}
	return slices.Contains([]string{"", "select", "with", "values", "table", "insert", "update", "delete", "merge", "explain", "call"}, p.FirstWord())
}

func isDefinition(p parse.Piece) bool {
	if p.FirstWord() == "create" {
		tree, _ := pgsql.Parse(p.Text()) // running the statement reports the error
		return tree.GetCreateTableAsStmt().GetObjtype() != pg.ObjectType_OBJECT_TABLE
	}
	return classify.IsDDL(p) && p.FirstWord() != "truncate"
}

// behalf returns the rows that s reaches in a routine that acts for a user. A definition concerns the
// rows of all users, so it depends on the privileges alone.
func (s *statement) behalf(b identity.Behalf) identity.Behalf {
	if s.defines {
		return identity.Behalf{ID: b.ID}
	}
	b.NamesUser = b.Owner != "" && s.Nested != nil && s.NamesUser
	return b
}

func (f *frame) execute(ctx context.Context, s *statement, params []datum.Value, out result.Sink) error {
	if err := s.operands.check(params, f.base.RowLimit()); err != nil {
		return err
	}
	if done, err := s.Evaluate(f.call, params, out); done {
		return err
	}
	if f.failsTrial() {
		return call.ErrNotPure
	}
	if f.block == nil {
		return write.ErrNeedsTransaction
	}
	ctx = pgdriver.WithTask(ctx, nil)
	err := f.block.Nest(ctx, *f.call, f.snapshot, s.piece, func(c *call.Call, terms write.Terms) error {
		c.Params, c.Names, c.Caller.Behalf = params, f.names, s.behalf(c.Caller.Behalf)
		if s.Nested == nil {
			return f.driver.Sessions.Run(ctx, c, s.piece, terms, out)
		}
		return f.driver.RunNested(ctx, c, s.Nested, terms, out)
	})
	if p := problem.As(err); p != nil && p.Code == problem.Unsupported && parse.CommandOf(s.piece.Text()).Tag == "CREATE EXTENSION" {
		err = problem.New(problem.Raised, "%s", p.Message).WithState("0A000") // any server may lack one, so OTHERS catches it
	}
	return cmp.Or(err, f.refresh())
}

func (f *frame) Query(ctx context.Context, q plpgsql.Query) (plpgsql.Result, error) {
	const memory = 256 << 10 // loops can be nested
	var out collector
	if q.All {
		disk := f.driver.Writes.Disk
		disk.Memory = memory
		out.All = disk.NewRows()
	}
	s, err := f.run(ctx, form{Form: q.Form, readOnly: f.readOnly}, q.Variables, &out)
	if err != nil {
		out.All.Close()
		return plpgsql.Result{}, err
	}
	switch out.Utility, out.Writes = !s.queries && !s.writes, s.writes; {
	case !out.Utility:
		out.Columns = s.Columns
	case s.Nested != nil && s.Procedure != nil:
		out.Columns, out.Outputs = s.Procedure.Columns, s.Procedure.Outputs
	default:
		for _, c := range out.columns {
			out.Columns = append(out.Columns, *cmp.Or(c.Postgres, &pgvalue.Column{Name: c.Name, Type: pgvalue.OfName(c.Type)}))
		}
	}
	f.report("WARNING", out.warnings)
	f.report("NOTICE", out.notices)
	return out.Result, nil
}

func (f *frame) report(level string, messages []string) {
	for _, m := range messages {
		f.Notice(call.Notice{Level: level, Message: m})
	}
}

// collector is the sink of a nested statement.
type collector struct {
	plpgsql.Result
	columns           []result.Column
	warnings, notices []string
}

func (c *collector) Begin(columns []result.Column) error {
	c.columns = columns
	return nil
}

func (c *collector) Row(values []datum.Value) error {
	if c.All != nil {
		return c.All.Add(values)
	}
	if c.First == nil {
		c.First = make([]datum.Value, len(values))
		for i, v := range values {
			c.First[i] = v.Clone()
		}
	}
	return nil
}

func (c *collector) End(s result.Summary) error {
	c.Count, c.warnings, c.notices = s.RowCount, s.Warnings, s.Notices
	return nil
}
