package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// typeChange is one ALTER COLUMN TYPE.
type typeChange struct {
	column   string
	from, to pgvalue.Type
}

// changeType states the conversion in USING, unless the engine's own cast has the same result.
func (d *definer) changeType(name string, def *pg.ColumnDef, earlier []typeChange) typeChange {
	own := pg.MakeColumnRefNode([]*pg.Node{pg.MakeStrNode(name)}, -1)
	if slices.ContainsFunc(earlier, func(c typeChange) bool { return namesColumn(cmp.Or(def.RawDefault, own), []string{c.column}) }) {
		d.unsupported(def.Location, "reading a column whose type the same statement changes")
	}
	old, to := d.expr(own, d.scope), d.columnType(def)
	if to.Held = to.Held.Grown(d.Grown[name]); old.Type.Held.GrownFrom(to.Held) {
		to = old.Type
	}
	using := d.using(cmp.Or(def.RawDefault, own), pgvalue.Column{Name: name, Type: to})
	plain, from := def.RawDefault == nil, old.Type.Held
	if cast := def.RawDefault.GetTypeCast(); cast.GetArg().GetColumnRef() != nil && (to.Held.Kind != datum.Text || to.Held.Width == 0) { // a cast truncates texts
		plain = !to.IsArray() && d.expr(cast.Arg, d.scope).Node.Equal(old.Node) && d.typeName(cast.TypeName).Held.Equal(to.Held)
	}
	if text := spelled(using, nil, digits.Stored); text != nil {
		using.Node = text
	}
	if def.RawDefault = nil; !plain || from.Kind != to.Held.Kind && !from.Kind.IsInteger() || to.IsArray() || old.Type.OID == pgvalue.BPChar || old.Type.IsAliased() && old.Type.OID != to.OID {
		def.RawDefault = d.placeholder(using.Node)
	}
	d.setColumn(name, def)
	d.pick(d.scope.columns, name, -1).Type = to
	return typeChange{name, old.Type, to}
}

// keepsTranslations reports whether expressions are translated alike for both types.
func (c typeChange) keepsTranslations() bool {
	isText := func(t pgvalue.Type) bool { return t.OID == pgvalue.Text || t.OID == pgvalue.Varchar }
	return isText(c.from) && isText(c.to) || c.from.OID == c.to.OID && c.from.Held.Equal(c.to.Held)
}

// keepsCasts reports whether PostgreSQL's implicit casts have the same effect for both types.
func (c typeChange) keepsCasts() bool {
	return c.from.OID == c.to.OID || c.from.Held.Kind.IsInteger() && c.to.Held.Kind.IsInteger()
}

// retyper adapts the stored expressions of a table, which were translated for the old types of its columns.
type retyper struct {
	*definer
	stored    *catalog.Table
	statement *pg.AlterTableStmt
	changes   []typeChange
}

// adaptToTypes adds the actions that replace defaults and checks to a translated statement. It refuses
// the statement if an expression would be left with another meaning.
func (d *definer) adaptToTypes(s *pg.AlterTableStmt, changes []typeChange) {
	changes = slices.DeleteFunc(changes, typeChange.keepsTranslations)
	t, err := d.Catalog.Catalog.Table(fromTranslator{d.analyzer}.relation(s.Relation).Namespace, s.Relation.Relname)
	if len(changes) == 0 || err != nil || authorize.For(d.Catalog.Catalog, d.Catalog.Caller).RequireOwner(t.Object()) != nil {
		return // the engine reports these errors
	}
	r := &retyper{d, t, s, changes}
	for _, c := range changes {
		r.adaptDefault(c)
	}
	for _, k := range t.Checks {
		if k.NotNull == "" && k.Guard == nil && k.Domain == nil && !hasAction(s, pg.AlterTableType_AT_DropConstraint, k.Name) {
			r.adaptCheck(k)
		}
	}
	for _, k := range t.DeclaredKeys() {
		r.checkIndex(k.Name, k)
	}
	for _, ix := range t.Indexes {
		if ix.Declared != nil {
			r.checkIndex(ix.Name, ix.Declared)
		}
	}
}

func hasAction(s *pg.AlterTableStmt, kind pg.AlterTableType, name string) bool {
	return slices.ContainsFunc(s.Cmds, func(n *pg.Node) bool {
		return n.GetAlterTableCmd().Subtype == kind && n.GetAlterTableCmd().Name == name
	})
}

func alterAction(kind pg.AlterTableType, name string, def *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_AlterTableCmd{AlterTableCmd: &pg.AlterTableCmd{Subtype: kind, Name: name, Def: def, Behavior: pg.DropBehavior_DROP_RESTRICT}}}
}

func (r *retyper) surround(first, last *pg.Node) {
	r.statement.Cmds = slices.Concat([]*pg.Node{first}, r.statement.Cmds, []*pg.Node{last})
}

// guess returns a stored expression without a source in PostgreSQL's dialect. It panics if it cannot.
func (r *retyper) guess(n expr.Node) *pg.Node {
	re := &restater{Options: r.Options, Definition: pgcatalog.Definition{
		SQL: expr.SQL(n), Namespace: r.stored.Namespace, Name: r.stored.Name, Columns: []pgvalue.Column{{Type: pgvalue.Builtin(pgvalue.Text)}},
	}}
	return firstItem(queryTree("SELECT " + re.expression()))
}

// attempt reports whether f succeeds. f may call recorded.
func (r *retyper) attempt(f func()) bool {
	defer func(env pgfunc.Env) { r.env = env }(r.env)
	r.env.LiteralStyle = nil // the literals are not those of this statement
	return succeeds(f)
}

// adaptDefault converts a default with the assignment cast. As in PostgreSQL, USING does not apply to it.
func (r *retyper) adaptDefault(c typeChange) {
	const kind = pg.AlterTableType_AT_ColumnDefault
	place, ok := r.stored.Schema().Column(c.column)
	if !ok || hasAction(r.statement, kind, c.column) {
		return
	}
	old := r.stored.Schema().Columns[place].Default
	if old == nil || old.OfDomain || old.Source == nil && old.Func != "" && (old.Func != row.Expression || c.from.OID == c.to.OID) {
		return
	}
	var def *pg.Node
	if !r.attempt(func() { def = r.columnDefault(r.defaultSource(old, c.from), c.column) }) {
		r.check(-1, problem.New(problem.TypeMismatch, "default for column %q cannot be cast automatically to type %s", c.column, c.to).
			WithHint("drop the default, or set a new one in the same statement").WithState("42804"))
	}
	r.surround(alterAction(kind, c.column, nil), alterAction(kind, c.column, def))
}

func (r *retyper) defaultSource(d *row.Default, t pgvalue.Type) *pg.Node {
	if d.Source != nil {
		return r.recorded(d.Source)
	} else if d.Func != "" {
		return r.guess(d.Call())
	}
	v, _, err := datum.DecodeValue(d.Literal)
	require(err == nil)
	return r.castTo(pg.MakeAConstStrNode(string(pgvalue.AppendText(nil, v, &t, r.Zone)), -1), t)
}

// retranslate returns the changes that invalidate an expression, and its replacement if it has one.
// encoded is used if source is nil.
func (r *retyper) retranslate(source *expr.Source, encoded []byte) (causes []typeChange, next *pg.Node) {
	columns := catalog.Constraint{Expr: encoded}.Columns(r.stored.Schema())
	if source != nil {
		columns = source.Columns
	}
	causes = slices.DeleteFunc(slices.Clone(r.changes), func(c typeChange) bool { return !slices.Contains(columns, c.column) })
	if len(causes) == 0 || slices.ContainsFunc(columns, func(name string) bool { return hasAction(r.statement, pg.AlterTableType_AT_DropColumn, name) }) {
		return nil, nil
	}
	r.attempt(func() {
		var tree *pg.Node
		if source != nil {
			tree = r.recorded(source)
		} else {
			tree = r.guess(r.stored.PartNode(catalog.KeyPart{Expr: encoded}))
		}
		old := &scope{from: requalified(r.table(r.statement.Relation), r.stored.Name, nil)}
		before := r.expr(tree, old).Node
		r.dropIdleCasts(tree, old)
		r.pinCasts(tree, old, each(slices.DeleteFunc(slices.Clone(causes), typeChange.keepsCasts), func(c typeChange) string { return c.column }))
		after := r.expr(tree, r.scope).Node
		next = r.withSource(after, tree)
		if after.Equal(before) {
			causes = nil
		}
	})
	return causes, next
}

func (r *retyper) adaptCheck(k catalog.Constraint) {
	causes, next := r.retranslate(k.Source, k.Expr)
	if causes == nil {
		return
	}
	if next == nil || k.Comment != "" {
		r.refuseChange("constraint", k.Name, causes[0])
	}
	check := &pg.Constraint{Contype: pg.ConstrType_CONSTR_CHECK, Conname: k.Name, RawExpr: next, SkipValidation: k.Unproven}
	r.surround(alterAction(pg.AlterTableType_AT_DropConstraint, k.Name, nil),
		alterAction(pg.AlterTableType_AT_AddConstraint, "", &pg.Node{Node: &pg.Node_Constraint{Constraint: check}}))
}

func (r *retyper) checkIndex(name string, k *catalog.Key) {
	for _, source := range k.Sources {
		if causes, _ := r.retranslate(source, nil); causes != nil {
			r.refuseChange("index", name, causes[0])
		}
	}
	if len(k.Sources) > 0 {
		return
	}
	for _, part := range append([]catalog.KeyPart{{Expr: k.Where}}, k.Parts...) {
		if causes, _ := r.retranslate(nil, part.Expr); causes != nil {
			r.refuseChange("index", name, causes[0])
		}
	}
}

func (r *retyper) refuseChange(noun, name string, c typeChange) {
	r.check(-1, problem.New(problem.Unsupported, "%s %q depends on the type of column %q", noun, name, c.column).
		WithHint("drop the %s first, and create it again after the change", noun))
}
