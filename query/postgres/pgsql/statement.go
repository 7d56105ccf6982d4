// Package pgsql translates statements in PostgreSQL's dialect to Kalam's. It resolves names and types
// as PostgreSQL does, and refuses whatever it cannot express with the same meaning.
package pgsql

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// Options is the context of a translation.
type Options struct {
	Catalog  *pgcatalog.View
	Zone     *time.Location
	Notation pgvalue.Notation
	// LiteralStyle, if not nil, has the settings with which the statement was prepared.
	LiteralStyle *pgvalue.Style
	// Clock, if not nil, returns the time at which a new view fixes literals such as 'today'.
	Clock func() time.Time
	// Declared has the OIDs of the first parameters, with 0 for those whose types are to be inferred.
	Declared []uint32
	// Params, if not nil, replaces Declared with complete types.
	Params []pgvalue.Type
	// Value returns the value of a parameter that must become a constant. It may be nil.
	Value func(number int) datum.Value
	// Functions returns the overloads of a function that reads the session.
	Functions func(name string) []pgfunc.Signature
	// Aside calls translate, and reports whether it has put a value of the session into a translation. That
	// translation must be discarded, and does not make a definition invalid.
	Aside func(translate func()) (readsSession bool)
	// Effects returns the declarations of a function that changes the session or waits.
	Effects func(name string) []string
	// JSONAsText makes the SQL return JSON columns as text. The events of a live query could not
	// otherwise distinguish JSON's null from NULL.
	JSONAsText bool
	// ExactNumbers tells that all replicas have the functions with which a write avoids rounding.
	ExactNumbers bool
	// BeforeConversions tells that the cluster has not reached feature.Conversions, so a write or a definition
	// must use only what release 0.4 can apply.
	BeforeConversions bool
	// Extents has those of the columns with long values. They affect no definition.
	Extents *extent.Set
	// ViewDigits returns the result of the function with that name. It may be nil.
	ViewDigits func(*catalog.StoredView, *extent.Set) *digits.Result
	// Embedding is set for a statement of a routine.
	Embedding *Embedding
	// Standing is set for a live query, which can call only functions that are inlined.
	Standing  bool
	Relations []Relation

	// ordered makes callbacks of sequence functions and settings, and steps of WITH queries with random
	// values. Other effects or steps of the statement require that.
	ordered bool
	// named has the locations of the relations whose column _user the statement names, once they are known.
	named map[int32]bool
	// bindings, if not nil, receives the meanings of the names in the statement.
	bindings *bindings
	// widens applies Extents to a definition whose query is not stored.
	widens bool
	// longColumns, if not empty, translates a view for a reader that takes these columns as long numbers.
	longColumns parse.LongColumns
	// roundsQuotients reproduces a definition that was translated without digits.Unrounded.
	roundsQuotients bool
	// roundsViews reproduces a materialized view without parse.UnroundedViews.
	roundsViews bool
	// release04 reproduces the stored views of release 0.4.
	release04 bool
	// narrowColumns reproduces a view that has replaced one of that release; see replacesNarrowColumn.
	narrowColumns bool
}

// Statement is a translated statement. It is immutable.
type Statement struct {
	// SQL is in Kalam's dialect. It is empty if there is nothing to do.
	SQL string
	// Query is the tree from which a SELECT was printed, also after EXPLAIN. It is nil for other statements.
	Query   *sqltree.Node
	QueryAt int // the byte of SQL at which Query begins
	// Write is the tree of SQL if that is an INSERT, UPDATE, DELETE or MERGE.
	Write *sqltree.Node
	// View is set if Query stands for a write to a view.
	View   *ViewWrite
	Params []pgvalue.Type
	// Columns describes the first columns of the result. It is nil if the engine determines them.
	Columns []pgvalue.Column
	// Calls reports that the statement has callbacks or Steps. The next four fields apply only then.
	Calls     bool
	Steps     []*Step
	Builtins  []string          // the names of Options.Effects that it calls
	Inlined   []*catalog.Object // the functions whose bodies a definition or a live query contains
	Stable    bool              // it calls a STABLE routine
	Transacts bool              // it needs an interactive transaction
	Modifies  bool              // it has a write in WITH
	// ViewZone is the time zone in which the statement reads plain views. It is empty for a definition, and
	// if there are none.
	ViewZone string
	// NamesUser reports that the statement names the column _user of a table or view, except in RETURNING.
	NamesUser bool
	// PlanAsJSON is set for EXPLAIN (FORMAT JSON), whose SQL returns the plan as rows.
	PlanAsJSON bool
	// ForRoutine reports that a routine takes the result.
	ForRoutine bool
	// Procedure is set for CALL.
	Procedure *Procedure
	// Analyzed is false if the statement is one of Kalam's own, whose parameters are unknown too.
	Analyzed bool
	// Temporary reports that the statement creates an object in the session's temporary schema.
	Temporary bool
	// relations are those that a live query reads.
	relations []catalog.ViewUse
	// Unlogged reports that the new table is declared UNLOGGED.
	Unlogged bool
	// HasLike reports that the statement has no SQL, and must be passed to ExpandLike.
	HasLike bool
	// DropAtCommit is the name of the new table if that has ON COMMIT DROP.
	DropAtCommit string
	// Unscaled has the positions of the columns of CREATE TABLE AS or of any view that are
	// numeric without a scale.
	Unscaled []int
	// Chars has the char(n) columns of a new view or of CREATE TABLE AS, by position.
	Chars map[int]row.Char
	// Aliases has the types of its columns that are stored as canonical text, by position.
	Aliases map[int]datum.Type

	digits  *digits.Result // see ViewDigits
	counts  []countParam
	origins []origin // inner expressions first
}

type typed = pgfunc.Expr

// analyzer translates one statement. Its methods report errors by panicking with a failure.
type analyzer struct {
	Options
	env     pgfunc.Env
	text    string
	out     Statement
	params  []*pgvalue.Type
	names   nameSet // of FROM items and common table expressions
	written int     // bytes of all translated expressions
	// documents names the columns with fields. DuckDB could read alias.column as one of these fields.
	documents []string

	defines   bool                         // the statement is a definition
	stores    bool                         // the query belongs to a new relation
	intercept func(*pg.Node, *scope) typed // replaces expr for a restater

	staging *staging
	depth   int           // of inlining
	definer parse.Definer // of an inlined SECURITY DEFINER function

	userSources []*source                        // the relations with the rows of users
	mergesUser  bool                             // see mergedValues
	lockedRows  map[*pg.SelectStmt]*sqltree.Node // see confined

	groupedKeys []catalog.ViewUse // see Grouping
	citextUses  citextUses        // nil unless a restater needs them

	replaced *pgcatalog.Relation // the materialized view that has the new one's name, or nil

	materializes bool // the statement creates a materialized view
	readsPadded  bool // a relation has a char(n) column that may hold trailing spaces
}

func newAnalyzer(text string, o Options) *analyzer {
	a := &analyzer{Options: o, text: text, names: nameSet{}, staging: new(staging), out: Statement{Analyzed: true}}
	a.staging.exact, a.staging.definesExactly = newExact(o, &a.staging.guard), o.longColumns != ""
	a.env = pgfunc.Env{Zone: o.Zone, LiteralStyle: o.LiteralStyle, Notation: o.Notation, Functions: func(name string) []pgfunc.Signature {
		return append(o.Functions(name), o.Catalog.Functions(name)...)
	}}
	a.env.ExactCharArrays = o.release04 || o.BeforeConversions // replicas of that release lack lambda functions
	if o.bindings != nil {
		a.env.OnTime = o.bindings.noteTime
	}
	a.env.Constrain, a.env.Once = a.constrain, func(x typed) typed { return caller{a}.once(x, -1) }
	return a
}

type failure struct{ err error }

// Translate translates one statement.
func Translate(text string, o Options) (*Statement, error) {
	return translate(text, o, nameSet{})
}

func (a *analyzer) beginStatement(tree *pg.Node) {
	a.declare()
	embedder{a}.begin(tree)
	queryTranslator{a}.narrowLocking(tree)
	a.staging.begin(tree, a.Options)
}

// translate is Translate with names that must not become aliases.
func translate(text string, o Options, reserved nameSet) (st *Statement, err error) {
	tree, err := Parse(text)
	if err != nil {
		return nil, err
	}
	if tree == nil {
		return &Statement{SQL: withNamespaces(text, o.Catalog)}, nil
	}
	a := newAnalyzer(text, o)
	maps.Copy(a.names, reserved)
	defer func() {
		if value := recover(); value != nil {
			f, ok := value.(failure)
			if !ok {
				f.err = fmt.Errorf("translate a statement: %v", value)
			}
			st, err = nil, f.err
		}
	}()
	a.beginStatement(tree)
	a.out.SQL = a.statement(tree)
	if !o.ordered && a.staging.needsOrder(&a.out) {
		o.ordered = true
		return translate(text, o, reserved)
	}
	a.staging.finish(&a.out)
	named := namedAmong(a.userSources)
	if named == nil && a.mergesUser {
		named = map[int32]bool{}
	}
	a.out.NamesUser = named != nil
	if (confiner{a}).needsConfinement() {
		o.named = named
		return translate(text, o, reserved)
	}
	if len(reserved) == 0 && slices.ContainsFunc(a.documents, func(name string) bool { return a.names[strings.ToLower(name)] > 0 }) {
		each(a.documents, reserved.add)
		return translate(text, o, reserved)
	}
	if a.staging.readsView && !a.defines {
		a.out.ViewZone = o.Zone.String()
	}
	a.out.Params = a.paramTypes()
	for _, s := range a.out.Steps {
		s.numberInputs(len(a.params))
	}
	return new(a.out), nil
}

// Parse returns the tree of one statement, or nil for a statement that only Kalam has. The depth of the
// text must have been checked.
func Parse(text string) (*pg.Node, error) {
	if isExtension(text, false) {
		return nil, nil
	}
	standard, _ := cutViewKey(withoutReplace(text))
	tree, err := parseWithAsOf(standard)
	switch e, syntax := errors.AsType[*parser.Error](err); {
	case err != nil && isExtension(text, true):
		return nil, nil
	case problem.As(err) != nil:
		return nil, err
	case syntax:
		return nil, problem.New(problem.SyntaxError, "%s", e.Message).At(e.Cursorpos)
	case err != nil:
		return nil, problem.New(problem.Unsupported, "statement is too deeply nested or too long").Because(err)
	case len(tree.Stmts) != 1:
		return nil, problem.New(problem.SyntaxError, "expected one statement")
	}
	return tree.Stmts[0].Stmt, nil
}

func (a *analyzer) statement(n *pg.Node) string {
	switch s := n.Node.(type) {
	case *pg.Node_SelectStmt:
		if into := s.SelectStmt.IntoClause; into != nil {
			s.SelectStmt.IntoClause = nil
			return ddlTranslator{a}.tableAs(&pg.CreateTableAsStmt{Query: n, Into: into})
		}
		q := a.query(s.SelectStmt, &scope{outermost: true})
		if a.Standing {
			return numerics{a}.live(a.result(q))
		}
		a.out.Query = a.staging.final(a.result(numerics{a}.withZeros(q)).node())
		return a.out.Query.String()
	case *pg.Node_InsertStmt, *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_MergeStmt:
		a.out.Write = dmlTranslator{a}.write(n)
	case *pg.Node_CallStmt:
		return caller{a}.procedure(s.CallStmt.Funccall)
	case *pg.Node_ExplainStmt:
		return a.explain(s.ExplainStmt)
	default:
		return ddlTranslator{a}.definition(n)
	}
	switch {
	case a.staging.returned != nil:
		step, q := stager{a}.returningStep(a.out.Write)
		step.When, a.out.Write, a.out.Query = Before, nil, a.staging.final(a.result(q).node())
	case a.staging.view != nil:
		a.staging.exact.Returns = digits.AllColumns
		a.out.View, a.out.Write, a.out.Query = a.staging.view, nil, a.staging.final(a.out.Write)
	default:
		a.out.Write = a.staging.final(a.out.Write)
	}
	return cmp.Or(a.out.Write, a.out.Query).String()
}

// result makes q the source of the statement's result.
func (a *analyzer) result(q *query) *query {
	q = numerics{a}.result(a.convert(q, embedder{a}.output, true))
	if a.Standing { // the driver pads the rows of other queries
		q = a.convert(q, func(_ int, x typed) typed { return pgfunc.Padded(x) }, true)
	}
	if a.JSONAsText {
		q = a.convert(q, jsonAsText, true)
	}
	a.out.Columns = numerics{a}.shown(q)
	return q
}

func jsonAsText(_ int, x typed) typed {
	t, name := x.Type, "TEXT"
	for t.IsArray() {
		t, name = t.Element(), name+"[]"
	}
	if t.Held.Kind.IsJSON() {
		x.Node = sqltree.Cast.With(name, x.Node)
	}
	return x
}

func (a *analyzer) explain(s *pg.ExplainStmt) string {
	sql := "EXPLAIN "
	for _, n := range s.Options {
		switch o := n.GetDefElem(); {
		case o.Defname == "analyze" && isOn(o.Arg):
			sql = "EXPLAIN ANALYZE "
		case o.Defname == "format" && o.Arg.GetString_().GetSval() == "json":
			a.out.PlanAsJSON = true
		case o.Defname == "format" && o.Arg.GetString_().GetSval() != "text":
			a.unsupported(o.Location, "this format of EXPLAIN")
		}
	}
	a.out.QueryAt = len(sql)
	sql += a.statement(s.Query)
	a.out.Columns, a.out.Write = when(a.out.PlanAsJSON, []pgvalue.Column{{Name: "QUERY PLAN", Type: pgvalue.Builtin(pgvalue.JSON)}}), nil
	return sql
}

func isOn(option *pg.Node) bool {
	word := strings.ToLower(option.GetString_().GetSval())
	return option == nil || word == "true" || word == "on" || option.GetInteger().GetIval() == 1 || option.GetBoolean().GetBoolval()
}

// check fails if err is not nil. at is a byte offset in the text, or -1.
func (a *analyzer) check(at int32, err error) {
	if err == nil {
		return
	}
	if p := problem.As(err); p != nil && p.Position == 0 && at >= 0 {
		err = p.At(utf8.RuneCountInString(a.text[:at]) + 1)
	}
	panic(failure{err})
}

// must returns a function that checks the results of a call.
func (a *analyzer) must(at int32) func(typed, error) typed {
	return func(x typed, err error) typed {
		a.check(at, err)
		return x
	}
}

func (a *analyzer) fail(at int32, code problem.Code, format string, args ...any) {
	a.check(at, problem.New(code, format, args...))
}

// invalid fails with an SQLSTATE that has no code of its own.
func (a *analyzer) invalid(at int32, state, format string, args ...any) {
	a.check(at, problem.New(problem.SyntaxError, format, args...).WithState(state))
}

func (a *analyzer) unsupported(at int32, what string) {
	a.fail(at, problem.Unsupported, "%s is not supported", what)
}
