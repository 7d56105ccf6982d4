package define

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
)

// namedSequence returns the argument of a default that is a call of nextval, or nil.
func namedSequence(c parse.ColumnDef) expr.Node {
	if f, ok := c.Default.(expr.Call); ok && f.Name == row.NextValue && len(f.Args) == 1 {
		return f.Args[0]
	}
	return nil
}

func isGenerated(c parse.ColumnDef) bool {
	return c.Sequence != nil || c.Generated != nil || namedSequence(c) != nil
}

// generator gives the columns of one table their sequences and expressions. Its mutations must precede
// those of the table.
type generator struct {
	*statement
	*ddl.Editor
	table *catalog.Table
}

func (s *statement) generator(c *catalog.Catalog, t *catalog.Table) *generator {
	return &generator{s, ddl.Edit(c), t}
}

// createWithGenerated is create for a table whose columns may have sequences and expressions.
func (s *statement) createWithGenerated(ctx context.Context, c *catalog.Catalog, def *catalog.Table, st parse.CreateTable) ([]mutation.Mutation, error) {
	if !slices.ContainsFunc(st.Columns, isGenerated) {
		return s.createWithKeys(ctx, c, def, st)
	}
	if err := s.MayCreateIn(c, def.Namespace); err != nil {
		return nil, err
	}
	s.place(c, def)
	keyed, err := s.withKeys(ctx, c, def, st) // a foreign key affects the ID
	if err != nil {
		return nil, err
	}
	t, _, err := ddl.Edit(c).CreateTable(keyed, s.Now) // a copy with its ID
	if err != nil {
		return nil, call.At(err, st.Table.Position)
	}
	g := s.generator(c, t)
	for _, column := range st.Columns {
		if err := g.define(t.Schema(), column); err != nil {
			return nil, call.At(err, column.Position)
		}
	}
	complete := *def
	complete.Versions = t.Versions
	return g.Add(s.createWithKeys(ctx, c, &complete, st)).Result()
}

func (s *statement) createWithKeys(ctx context.Context, c *catalog.Catalog, def *catalog.Table, st parse.CreateTable) ([]mutation.Mutation, error) {
	def, err := s.withKeys(ctx, c, def, st)
	if err != nil {
		return nil, err
	}
	return s.create(ctx, c, def, st.Table)
}

// define sets the sequence or expression of a column in a schema that is not shared yet.
func (g *generator) define(schema *row.Schema, def parse.ColumnDef) error {
	c, _, err := visibleColumn(schema, def.Name)
	switch {
	case err != nil:
	case def.Generated != nil:
		def.Type = c.Type
		c.Generated, err = g.generation(schema, def)
	case def.Sequence != nil:
		c.Default, err = g.createSequence(c, *def.Sequence)
	case namedSequence(def) != nil:
		c.Default, err = g.useSequence(namedSequence(def))
	}
	return err
}

func (g *generator) generation(schema *row.Schema, def parse.ColumnDef) (*row.Generation, error) {
	n := expr.ForColumn(def.Generated, def.Type)
	if t := cmp.Or(def.Type.Elem, &def.Type); t.Kind != datum.Decimal || t.Width == 0 { // a plain NUMERIC must not round
		n = expr.Cast{X: n, Type: def.Type.Plain()}
	}
	p, err := expr.Compile(expr.Extend(n), schema.Fields())
	if err == nil {
		err = p.Misread()
	}
	if problem.Is(err, problem.Unsupported) || problem.Is(err, problem.UnknownFunction) {
		if l, ok := errors.AsType[*funckind.SelectOnly](err); ok && strings.HasPrefix(l.Name, "pg_") { // the user has not written this name
			err = problem.New(problem.Unsupported, "the expression has a function that a generated column does not support")
		}
		err = problem.As(err).WithHint("a generated column can use the same functions as CHECK, and depends only on its row")
	}
	if err != nil {
		return nil, g.Locate(err)
	}
	stored := &row.Generation{Source: expr.Encode(def.Generated), Expr: expr.Encode(p.ToStore(n))}
	if def.Source != nil && g.Writer.Has(feature.Routines) {
		stored.Inlined = def.Source
	}
	return stored, g.adaptCasts(schema.Fields(), &stored.Expr)
}

func (g *generator) useSequence(argument expr.Node) (*row.Default, error) {
	v, err := expr.Constant(expr.Cast{X: argument, Type: datum.Type{Kind: datum.Text}})
	if err != nil {
		return nil, err
	}
	name, err := parse.NameIn(v.Str())
	if err != nil {
		return nil, err
	}
	q, err := authorize.For(g.Catalog, g.Caller).SequenceFor(identity.Insert|identity.Update, g.NamespaceOf(name), name.Name)
	if err != nil {
		return nil, err
	}
	return &row.Default{Func: row.NextValue, Sequence: q.ID}, nil
}

func (g *generator) createSequence(c *row.Column, o parse.SequenceOptions) (*row.Default, error) {
	t := g.table
	if o.Type.Kind != datum.Null || cmp.Or(o.Name.Namespace, t.Namespace) != t.Namespace {
		return nil, problem.New(problem.SyntaxError, "the sequence of an identity column has the type of the column and the schema of the table")
	}
	q := catalog.Sequence{ID: rand.Text(), Namespace: t.Namespace, Name: g.freeName(c.Name), Type: c.Type, Table: t.ID, Column: c.ID, Identity: o.Identity != ""}
	if err := cmp.Or(g.MayCreateIn(g.Catalog, t.Namespace), setSequenceOptions(&q, o, g.counterGroup(g.Catalog, &q))); err != nil {
		return nil, err
	}
	return &row.Default{Func: row.NextValue, Sequence: q.ID, Identity: row.Identity(o.Identity)}, g.addSequence(g.Editor, q)
}

// freeName returns the name that PostgreSQL would give the sequence of a column.
func (g *generator) freeName(column string) string {
	for suffix, i := "seq", 1; ; suffix, i = "seq"+strconv.Itoa(i), i+1 {
		if name := catalog.DefaultName(g.table.Name, []string{column}, suffix); !g.Catalog.HasName(g.table.Namespace, name) {
			return name
		}
	}
}

// emptyCheck is a constraint that no row satisfies. It exists only while ALTER TABLE proves that there
// are no rows that would need a generated value.
const emptyCheck = "_kalam_adding_generated_column"

func errNotEmpty(t *catalog.Table) error {
	return problem.New(problem.Unsupported, "%s has rows, so a SERIAL, identity or generated column cannot be added", t.QualifiedName()).
		WithHint("add an ordinary column, use SET DEFAULT nextval(...) if it needs a sequence, and fill it with UPDATE")
}

// alter applies an action of ALTER TABLE, together with its effect on sequences and expressions.
func (g *generator) alter(ctx context.Context, a *alteration, action parse.Alteration) error {
	c, place, err := visibleColumn(a.Schema(), action.Name)
	switch kind := action.Kind; {
	case kind == parse.AddColumn && err != nil && isGenerated(action.Column):
		return g.addColumn(a, action)
	case kind == parse.AddIdentity, kind == parse.SetIdentity, kind == parse.DropIdentity, kind == parse.DropExpression:
		if err != nil {
			return err
		}
		return g.alterGenerated(ctx, a, action, place)
	case err != nil:
	case c.Identity() != "" && (kind == parse.SetDefault || kind == parse.DropNotNull):
		return problem.New(problem.SyntaxError, "column %q is an identity column", c.Name).WithHint("use DROP IDENTITY first")
	case c.Identity() != "" && kind == parse.SetType:
		return cmp.Or(a.apply(action), g.change(ctx, c, parse.SequenceOptions{Type: action.Column.Type}))
	case kind == parse.SetDefault && namedSequence(action.Column) != nil:
		d, err := g.useSequence(namedSequence(action.Column))
		return cmp.Or(err, a.SetDefault(c.Name, d))
	}
	return a.apply(action)
}

func (g *generator) change(ctx context.Context, c *row.Column, o parse.SequenceOptions) error {
	q := g.Catalog.SequenceByID(c.Sequence())
	if q == nil { // the table's Raft group is ahead of the catalog
		return restart.ErrCatalogChanged
	}
	return g.changeSequence(ctx, g.Editor, *q, o)
}

func (g *generator) addColumn(a *alteration, action parse.Alteration) error {
	def := action.Column
	action.Column.NotNull = false
	if err := a.apply(action); err != nil {
		return err
	}
	if err := g.define(a.Schema(), def); err != nil {
		return err
	}
	if !a.fills && !slices.Contains(a.unproven, emptyCheck) {
		a.unproven = slices.Insert(a.unproven, 0, emptyCheck)
		if err := a.AddCheck(catalog.Constraint{Name: emptyCheck, Expr: expr.Encode(expr.Literal{Value: datum.BoolOf(false)})}); err != nil {
			return err
		}
	}
	if def.NotNull {
		return a.setNotNull(def.Name)
	}
	return nil
}

func (g *generator) alterGenerated(ctx context.Context, a *alteration, action parse.Alteration, place int) error {
	c := &a.Schema().Columns[place]
	switch kind := action.Kind; {
	case kind == parse.AddIdentity:
		if c.Default != nil || c.Generated != nil || !a.Table().IsNotNull(place) {
			return problem.New(problem.WrongState, "column %q must be NOT NULL and have no default to become an identity column", c.Name)
		}
		d, err := g.createSequence(c, *action.Column.Sequence)
		return cmp.Or(err, a.SetDefault(c.Name, d))
	case kind == parse.DropExpression && c.Generated != nil:
		a.SetExpression(place, nil)
	case kind == parse.DropIdentity && c.Identity() != "":
		return a.SetDefault(c.Name, nil)
	case kind == parse.SetIdentity && c.Identity() != "":
		d := *c.Default
		d.Identity = cmp.Or(row.Identity(action.Column.Sequence.Identity), d.Identity)
		return cmp.Or(g.change(ctx, c, *action.Column.Sequence), a.SetDefault(c.Name, &d))
	case action.Lenient:
	case kind == parse.DropExpression:
		return problem.New(problem.WrongState, "column %q is not a generated column", c.Name)
	default:
		return problem.New(problem.WrongState, "column %q is not an identity column", c.Name)
	}
	return nil
}

// replaceTable returns the mutations of a proven alteration, with those of its sequences.
func (g *generator) replaceTable(c *catalog.Catalog, a *alteration) ([]mutation.Mutation, error) {
	_ = a.DropCheck(emptyCheck) // usually there is none
	s := a.Schema()
	a.SyncPrimaryIndex(true)
	orphans := slices.DeleteFunc(c.SequencesOf(g.table), func(q *catalog.Sequence) bool {
		i := s.ColumnByID(q.Column)
		return i >= 0 && (!q.Identity || s.Columns[i].Identity() != "" && s.Columns[i].Sequence() == q.ID)
	})
	d := a.replace(c).DropSequences(orphans, false)
	return ddl.Edit(c).Add(g.Result()).Add(d.Result()).Result()
}
