package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// translateExpressions reports whether n is a definition that can have expressions, and translates them.
func (d *definer) translateExpressions(n *pg.Node) bool {
	switch s := n.Node.(type) {
	case *pg.Node_CreateStmt:
		d.createTable(s.CreateStmt)
	case *pg.Node_AlterTableStmt:
		d.alterTable(s.AlterTableStmt)
	case *pg.Node_IndexStmt:
		d.useColumnsOf(s.IndexStmt.Relation)
		table := d.table(s.IndexStmt.Relation).sources[0].relation
		indexed := func(x *sqltree.Node, n *pg.Node) *pg.Node {
			return d.withSource(numerics{d.analyzer}.indexed(x, table), n)
		}
		for _, n := range s.IndexStmt.IndexParams {
			e := n.GetIndexElem()
			d.checkCollation(e.Collation, -1)
			if e.Collation = nil; e.Expr != nil {
				e.Expr = d.inOwnZone(e.Expr, func(n *pg.Node) *pg.Node { return indexed(d.expr(n, d.scope).Node, n) })
			}
		}
		s.IndexStmt.WhereClause = d.inOwnZone(s.IndexStmt.WhereClause, func(n *pg.Node) *pg.Node {
			return indexed(d.condition(n, d.scope, "WHERE"), n)
		})
	case *pg.Node_CreatePolicyStmt:
		d.scope = &scope{from: d.table(s.CreatePolicyStmt.Table)}
		d.policyConditions(&s.CreatePolicyStmt.Qual, &s.CreatePolicyStmt.WithCheck)
	case *pg.Node_AlterPolicyStmt:
		d.scope = &scope{from: d.table(s.AlterPolicyStmt.Table)}
		d.policyConditions(&s.AlterPolicyStmt.Qual, &s.AlterPolicyStmt.WithCheck)
	default:
		return false
	}
	return true
}

func (d *definer) policyConditions(nodes ...**pg.Node) {
	for _, n := range nodes {
		*n = d.inOwnZone(*n, func(n *pg.Node) *pg.Node { return d.placeholder(d.policyCondition(n)) })
	}
}

// checkCondition returns the placeholder of the condition of a check and its source.
func (d *definer) checkCondition(n *pg.Node) *pg.Node {
	return d.inOwnZone(n, func(n *pg.Node) *pg.Node {
		return d.withSource(numerics{d.analyzer}.unrounded(d.condition(n, d.scope, "CHECK")), n)
	})
}

func (d *definer) useColumnsOf(r *pg.RangeVar) {
	d.scope = &scope{from: requalified(d.table(r), r.Relname, nil), clause: "a definition"}
}

func (d *definer) createTable(s *pg.CreateStmt) {
	d.created = ddlTranslator{d.analyzer}.create(s.Relation)
	ddlTranslator{d.analyzer}.onCommit(s.Oncommit, s.Relation)
	s.Oncommit = pg.OnCommitAction_ONCOMMIT_NOOP
	d.scope = &scope{from: requalified(from{}, s.Relation.Relname, nil), clause: "a definition"}
	for _, n := range s.TableElts {
		if c := n.GetColumnDef(); c.GetTypeName() != nil {
			d.setColumn(c.Colname, c)
		}
	}
	for _, n := range s.TableElts {
		d.element(n)
	}
}

var serialTypes = map[string]uint32{
	"smallserial": pgvalue.Int2, "serial2": pgvalue.Int2, "serial": pgvalue.Int4, "serial4": pgvalue.Int4, "bigserial": pgvalue.Int8, "serial8": pgvalue.Int8,
}

// columnType resolves the type of a column definition.
func (d *definer) columnType(c *pg.ColumnDef) pgvalue.Type {
	d.checkCollation(c.CollClause.GetCollname(), c.CollClause.GetLocation())
	c.CollClause = nil
	if oid, ok := serialTypes[lastWord(c.TypeName.Names)]; ok {
		return pgvalue.Builtin(oid)
	}
	t := d.typeName(c.TypeName).WithDimensions(len(c.TypeName.ArrayBounds))
	if name := t.UserName(); name != nil {
		c.TypeName.Names = each([]string{name.Namespace, lastWord(c.TypeName.Names)}, pg.MakeStrNode)
	} else if pgfunc.IsCitext(t) { // it may have the schema of its extension
		c.TypeName.Names = each([]string{"pg_catalog", lastWord(c.TypeName.Names)}, pg.MakeStrNode)
	}
	if t.IsAliased() || t.IsIdentifier() || t.Domain != nil {
		t.Domain = nil // the table has its constraints
		return pgfunc.AsStored(t)
	}
	if base := cmp.Or(t.Definition().Element, t.OID); base == pgvalue.Varchar || base == pgvalue.BPChar {
		return t
	}
	return pgvalue.Of(t.Held)
}

// setColumn adds a column to the scope, or changes its type.
func (d *definer) setColumn(name string, def *pg.ColumnDef) {
	others := slices.DeleteFunc(d.scope.columns, func(c *column) bool { return c.Name == name })
	t := d.columnType(def)
	d.scope.columns = append(others, &column{Column: pgvalue.Column{Name: name, Type: t}, node: sqltree.Name.With(name)})
	d.scope.sources[0].columns = d.scope.columns
}

// element translates the expressions of a column definition or a constraint.
func (d *definer) element(n *pg.Node) {
	def := n.GetColumnDef()
	for _, n := range append([]*pg.Node{n}, def.GetConstraints()...) {
		switch c := n.GetConstraint(); {
		case c.GetRawExpr() == nil:
		case c.Contype == pg.ConstrType_CONSTR_CHECK:
			c.RawExpr = d.checkCondition(c.RawExpr)
		case c.Contype == pg.ConstrType_CONSTR_GENERATED:
			c.RawExpr = d.inOwnZone(c.RawExpr, func(n *pg.Node) *pg.Node { return d.generation(n, def.GetColname()) })
		default:
			c.RawExpr = d.columnDefault(c.RawExpr, def.GetColname())
		}
	}
}

// value translates the default or generation expression of a column. source is nil if the stored
// value tells all about it.
func (d *definer) value(n *pg.Node, name string) (node *sqltree.Node, source *pg.Node) {
	c := d.pick(d.scope.columns, name, -1)
	if c == nil {
		d.fail(-1, problem.UnknownColumn, "column %q of relation %q does not exist", name, d.scope.sources[0].name)
	}
	if node := d.computedInUTC(n, c.Column); node != nil {
		return node, n
	}
	x, env := d.expr(n, d.scope), d.env
	env.Zone = d.Zone
	if x.Node.IsCall("nextval") { // the engine recognizes only the plain call
		return x.Node, nil
	}
	node = d.must(location(n))(env.Assign(x, c.Column)).Node
	switch {
	case x.Type.OID != pgvalue.Unknown:
		return node, n
	case cmp.Or(c.Type.Definition().Element, c.Type.OID) == pgvalue.Numeric: // the stored value is rounded
		return node, d.castTo(n, c.Type)
	case c.Type.Definition().Category == 'N' && c.Type.OID != pgvalue.Int4: // PostgreSQL prints '1' and 1 differently
		return node, d.castTo(n, c.Type)
	}
	return node, nil
}

func (d *definer) alterTable(s *pg.AlterTableStmt) {
	if s.Cmds[0].GetAlterTableCmd().Subtype == pg.AlterTableType_AT_ChangeOwner { // it may be a sequence
		return
	}
	if _, err := d.Catalog.Relation(s.Relation.Schemaname, s.Relation.Relname); err != nil && (s.MissingOk || s.Objtype != pg.ObjectType_OBJECT_TABLE) {
		return
	}
	d.useColumnsOf(s.Relation)
	var retyped []string
	s.Cmds = inPasses(s)
	for _, n := range s.Cmds {
		switch c := n.GetAlterTableCmd(); c.Subtype {
		case pg.AlterTableType_AT_AddColumn:
			d.addColumn(s, c)
		case pg.AlterTableType_AT_ColumnDefault, pg.AlterTableType_AT_SetExpression:
			if c.Def != nil {
				c.Def = d.columnDefault(c.Def, c.Name)
			}
		case pg.AlterTableType_AT_AlterColumnType:
			d.changeType(c.Name, c.Def.GetColumnDef(), retyped)
			retyped = append(retyped, c.Name)
		default:
			d.element(c.Def)
		}
	}
}

func (d *definer) addColumn(s *pg.AlterTableStmt, c *pg.AlterTableCmd) {
	def := c.Def.GetColumnDef()
	if c.MissingOk && d.pick(d.scope.columns, def.Colname, -1) != nil && !hasAction(s, pg.AlterTableType_AT_DropColumn, def.Colname) {
		d.columnType(def)
		def.Constraints = nil // the engine skips the action
		return
	}
	d.setColumn(def.Colname, def)
	d.element(c.Def)
}

// inPasses returns the actions of s in the order in which PostgreSQL runs them. A default that is
// replaced is dropped before its column gets another type.
func inPasses(s *pg.AlterTableStmt) []*pg.Node {
	var drops, types, columns, others []*pg.Node
	for _, n := range s.Cmds {
		switch c := n.GetAlterTableCmd(); c.Subtype {
		case pg.AlterTableType_AT_DropColumn, pg.AlterTableType_AT_DropConstraint, pg.AlterTableType_AT_DropNotNull,
			pg.AlterTableType_AT_DropIdentity, pg.AlterTableType_AT_DropExpression:
			drops = append(drops, n)
		case pg.AlterTableType_AT_AlterColumnType:
			types = append(types, n)
		case pg.AlterTableType_AT_AddColumn:
			columns = append(columns, n)
		case pg.AlterTableType_AT_ColumnDefault:
			if c.Def == nil || hasAction(s, pg.AlterTableType_AT_AlterColumnType, c.Name) {
				drops = append(drops, alterAction(c.Subtype, c.Name, nil))
			}
			if c.Def != nil {
				others = append(others, n)
			}
		default:
			others = append(others, n)
		}
	}
	return slices.Concat(drops, types, columns, others)
}
