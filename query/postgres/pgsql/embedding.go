package pgsql

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// Embedding is the context of a statement in a routine. Its variables become parameters, and its
// result has the values as a query holds them.
type Embedding struct {
	Variables
	Conflict string // "use_variable" or "use_column" if a name may be both
	Limit    int    // the rows that a SELECT must find; 0: all
	ReadOnly bool
	Result   *pgvalue.Type // to which the columns are converted, or nil
	// Confined tells that the statement could reach all users, but acts for the one in RowOwnerVariable.
	Confined bool

	// The translation sets these. Writes is about the outermost statement.
	Queries, Writes bool
}

// Variables resolves names such as total, item.price or $1.
type Variables interface {
	// Has reports whether a name is a variable. It fails for a missing field of a record.
	Has(path []string) (bool, error)
	// Use returns the parameter that stands for a variable. It is a text if t.HasOwnScale.
	Use(path []string) (number int, t pgvalue.Type)
	// Value is Options.Value for these parameters.
	Value(number int) datum.Value
}

// ErrNotReadOnly returns the error for a command in a STABLE or IMMUTABLE function.
func ErrNotReadOnly(command string) error {
	return problem.New(problem.Raised, "%s is not allowed in a non-volatile function", command).WithState("0A000")
}

// NamedType returns the type that a text such as "varchar(5)[]" names.
func NamedType(text string, o Options) (t pgvalue.Type, err error) {
	sql := "SELECT CAST(NULL AS " + text + "\n)"
	if err := parse.CheckDepth(sql); err != nil {
		return t, err
	}
	tree, err := Parse(sql)
	if items := tree.GetSelectStmt().GetTargetList(); err != nil || len(items) != 1 || firstItem(tree).GetTypeCast() == nil {
		return t, problem.New(problem.SyntaxError, "invalid type name %q", text)
	}
	err = attempt(func() { t = newAnalyzer(sql, o).typeName(firstItem(tree).GetTypeCast().TypeName) })
	if p := problem.As(err); p != nil {
		err = p.At(0)
	}
	return t, err
}

// Types resolves the types of the variables of a routine.
type Types struct{ Options }

// Named implements syntax.Types.
func (t Types) Named(text string) (pgvalue.Type, error) {
	return NamedType(strings.TrimSpace(text), t.Options)
}

// Row implements syntax.Types.
func (t Types) Row(schema, name string) (pgvalue.Type, error) {
	if row, err := t.Catalog.Type(schema, name); err == nil && row.IsComposite() {
		return row, nil
	}
	r, err := t.Catalog.Relation(schema, name)
	if err != nil {
		return pgvalue.Type{}, err
	}
	var fields []pgvalue.Column
	for _, c := range r.Columns {
		if !c.Hidden {
			fields = append(fields, c.Column)
		}
	}
	return pgvalue.RowOf(fields), nil
}

// embedder applies Options.Embedding, which may be nil.
type embedder struct{ *analyzer }

// begin classifies the statement, and limits its rows.
func (a embedder) begin(n *pg.Node) {
	e, st := a.Embedding, n.GetSelectStmt()
	if e == nil {
		return
	}
	e.Queries, e.Writes = st != nil, writeCommand(n) != ""
	if e.ReadOnly && !e.Queries {
		a.check(-1, ErrNotReadOnly(strings.ToUpper(parse.TokenAt(a.text, 0).Text)))
	} else if e.ReadOnly {
		visit(n, func(n *pg.Node) {
			if command := writeCommand(n) + when(n.GetLockingClause() != nil, "SELECT FOR UPDATE"); command != "" {
				a.check(-1, ErrNotReadOnly(command))
			}
		})
	}
	if st.GetIntoClause() != nil {
		a.unsupported(-1, "EXECUTE of SELECT ... INTO")
	}
	if e.Limit > 0 && len(st.GetFromClause()) > 0 && st.LimitCount == nil {
		st.LimitCount, st.LimitOption = pg.MakeAConstIntNode(int64(e.Limit), -1), pg.LimitOption_LIMIT_OPTION_COUNT
	}
	visit(n, func(st *pg.SelectStmt) {
		for _, row := range st.ValuesLists {
			row.GetList().Items = slices.Concat(each(row.GetList().Items, a.spread)...)
		}
	})
}

func writeCommand(n *pg.Node) string {
	return when(n.GetInsertStmt() != nil, "INSERT") + when(n.GetUpdateStmt() != nil, "UPDATE") + when(n.GetDeleteStmt() != nil, "DELETE") + when(n.GetMergeStmt() != nil, "MERGE")
}

// spread replaces record.* with the names of its fields.
func (a embedder) spread(n *pg.Node) []*pg.Node {
	ref := n.GetColumnRef()
	if !isStar(ref.GetFields()) || a.pathOf(ref, nil) == nil {
		return []*pg.Node{n}
	}
	return each(a.fields(a.variable(a.pathOf(ref, nil))), func(f target) *pg.Node {
		return pg.MakeColumnRefNode(append(slices.Clone(ref.Fields[:len(ref.Fields)-1]), pg.MakeStrNode(f.name)), ref.Location)
	})
}

// pathOf returns the name of the variable that ref means, without its star, or nil.
func (a embedder) pathOf(ref *pg.ColumnRef, s *scope) []string {
	names := ref.GetFields()
	if isStar(names) {
		names = names[:len(names)-1]
	}
	if a.Embedding == nil || len(names) == 0 {
		return nil
	}
	path := words(names)
	switch found, err := a.Embedding.Has(path); {
	case !found && err == nil:
	case found && a.Embedding.Conflict == "use_variable", !a.inFrom(names, len(names) < len(ref.Fields), s):
		a.check(ref.Location, err)
		return path
	case found && a.Embedding.Conflict != "use_column":
		p := problem.New(problem.Ambiguous, "column reference %q is ambiguous", strings.Join(path, "."))
		p.Detail = "It could refer to either a PL/pgSQL variable or a table column."
		a.check(ref.Location, p)
	}
	return nil
}

// inFrom reports whether a name is that of an item of FROM, or of a column unless a star follows it.
func (a embedder) inFrom(names []*pg.Node, star bool, s *scope) bool {
	if src, _ := resolver(a).findSource(names, s, -1); src != nil || star {
		return src != nil
	}
	if len(names) > 1 {
		src, _ := resolver(a).findSource(names[:len(names)-1], s, -1)
		return src != nil && a.pick(src.columns, lastWord(names), -1) != nil
	}
	for ; s != nil; s = s.parent {
		if a.pick(visible(s.columns), lastWord(names), -1) != nil { // variables such as _key are common
			return true
		}
	}
	return false
}

func (a embedder) variable(path []string) typed {
	number, t := a.Embedding.Use(path)
	for len(a.params) < number {
		a.params = append(a.params, new(null.Type))
	}
	if t.OID == pgvalue.Record { // its fields are unknown
		t = pgvalue.Builtin(pgvalue.Text)
	}
	name := sqltree.Param.With(strconv.Itoa(number))
	if t.Domain = nil; t.HasOwnScale() {
		a.params[number-1] = new(pgvalue.Builtin(pgvalue.Text))
		return numerics(a).longVariable(name, t)
	}
	a.params[number-1] = &t
	return pgfunc.Variable(name, &t)
}

// positional translates a parameter such as $1.
func (a embedder) positional(p *pg.ParamRef) typed {
	path := []string{"$" + strconv.Itoa(int(p.Number))}
	if found, _ := a.Embedding.Has(path); !found {
		a.invalid(p.Location, "42P02", "there is no parameter $%d", p.Number)
	}
	return a.variable(path)
}

// output converts a column of the result.
func (a embedder) output(_ int, x typed) typed {
	switch e := a.Embedding; {
	case e == nil:
		return a.must(-1)(a.env.Output(x))
	case e.Result == nil:
		return a.held(x)
	case !pgfunc.Assignable(x.Type, *e.Result):
		x = a.coerce(x, pgvalue.Builtin(pgvalue.Text), pgfunc.Explicit, -1)
		return a.coerce(x, *e.Result, pgfunc.Explicit, -1)
	}
	return a.coerce(x, *a.Embedding.Result, pgfunc.Assignment, -1)
}

// held gives x a type that a variable can have.
func (a embedder) held(x typed) typed {
	if x.Type.Fields != nil && x.Type.Name == nil {
		return a.coerce(x, x.Type.Packed(), pgfunc.Explicit, -1)
	}
	return a.known(x).WithBase()
}
