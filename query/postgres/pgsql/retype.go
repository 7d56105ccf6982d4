package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// changeType states the conversion in USING, unless the engine's own cast has the same result.
func (d *definer) changeType(name string, def *pg.ColumnDef, earlier []string) {
	own := pg.MakeColumnRefNode([]*pg.Node{pg.MakeStrNode(name)}, -1)
	if namesColumn(cmp.Or(def.RawDefault, own), earlier) {
		d.unsupported(def.Location, "reading a column whose type the same statement changes")
	}
	old, to := d.expr(own, d.scope), d.columnType(def)
	if old.Type.Held.GrownFrom(to.Held) {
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
}

func hasAction(s *pg.AlterTableStmt, kind pg.AlterTableType, name string) bool {
	return slices.ContainsFunc(s.Cmds, func(n *pg.Node) bool {
		return n.GetAlterTableCmd().Subtype == kind && n.GetAlterTableCmd().Name == name
	})
}

func alterAction(kind pg.AlterTableType, name string, def *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_AlterTableCmd{AlterTableCmd: &pg.AlterTableCmd{Subtype: kind, Name: name, Def: def, Behavior: pg.DropBehavior_DROP_RESTRICT}}}
}
