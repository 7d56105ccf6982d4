package pgsql

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgsql/croncall"
	"kalamlog.dev/kalam/query/postgres/pgsql/unsupported"
)

// definer translates a statement that Kalam reads with PostgreSQL's grammar too. It resolves the names in
// the tree, replaces the expressions with placeholders, and prints the tree.
type definer struct {
	*analyzer
	expressions map[string]string // by placeholder
	scope       *scope            // has the columns of the table that is defined
	created     *pg.RangeVar      // already has its namespace
}

// ddlTranslator translates the statements that define tables and views.
type ddlTranslator struct{ *analyzer }

func (a ddlTranslator) definition(n *pg.Node) string {
	if a.out.HasLike = hasLike(n); a.out.HasLike || n.GetDropStmt().GetRemoveType() == pg.ObjectType_OBJECT_STATISTIC_EXT {
		return ""
	}
	a.defines = true
	d := &definer{analyzer: a.analyzer, expressions: map[string]string{}}
	switch s := n.Node.(type) {
	case *pg.Node_ViewStmt:
		return a.view(s.ViewStmt)
	case *pg.Node_CreateTableAsStmt:
		return a.tableAs(s.CreateTableAsStmt)
	case *pg.Node_VacuumStmt, *pg.Node_ClusterStmt, *pg.Node_ReindexStmt, *pg.Node_CreateStatsStmt: // the server needs none of these
		if n.GetReindexStmt().GetKind() != pg.ReindexObjectType_REINDEX_OBJECT_INDEX {
			visit(n, func(r *pg.RangeVar) { fromTranslator(a).relation(r) })
		}
		return ""
	case *pg.Node_CheckPointStmt:
		return ""
	case *pg.Node_GrantStmt:
		if croncall.IsGrant(s.GrantStmt) && !a.Catalog.Catalog.HasNamespace("cron") {
			return ""
		}
	case *pg.Node_TransactionStmt, *pg.Node_GrantRoleStmt:
		return a.text
	}
	a.escapeColumns(n)
	if !d.translateExpressions(n) && !d.resolveObjects(n) {
		a.check(0, unsupported.Statement(n, a.text))
	}
	d.resolveNames(n.ProtoReflect())
	empty, _ := pg.Parse("") // for the version, which Deparse checks
	text, err := pg.Deparse(&pg.ParseResult{Version: empty.GetVersion(), Stmts: []*pg.RawStmt{{Stmt: n}}})
	a.check(-1, err)
	return replaceTokens(text, func(t parse.Token) string {
		if sql, ok := d.expressions[t.Text]; ok {
			return sql
		}
		return t.Text
	})
}

// placeholder returns a node that is printed as n, or nil if n is nil. Its name is longer than any
// that a statement can contain.
func (d *definer) placeholder(n *sqltree.Node) *pg.Node {
	if n == nil {
		return nil
	}
	if n.Calls(duck.HostFunction) {
		d.unsupported(-1, "a catalog function in this definition")
	}
	name := "placeholder_for_a_translated_expression_that_no_identifier_can_equal_" + strconv.Itoa(len(d.expressions))
	d.expressions[name] = n.String()
	return pg.MakeColumnRefNode([]*pg.Node{pg.MakeStrNode(name)}, -1)
}

// keepEmptyLabels replaces the empty labels of a statement. Deparse would take them for absent ones, and can then crash.
func (d *definer) keepEmptyLabels(s *pg.AlterEnumStmt) {
	const placeholder = "placeholder_for_an_empty_label_of_an_enum_that_no_other_label_can_equal"
	d.expressions["'"+placeholder+"'"] = "''"
	var before parse.Token // the last keyword
	for t := range parse.Tokens(d.text) {
		if t.Kind == parse.TokenWord {
			before = t
		}
	}
	s.NewVal = cmp.Or(s.NewVal, placeholder)
	if before.Is("to") {
		s.OldVal = cmp.Or(s.OldVal, placeholder)
	} else if before.Is("before") || before.Is("after") {
		s.NewValNeighbor = cmp.Or(s.NewValNeighbor, placeholder)
	}
}

// create gives a new relation its namespace.
func (a ddlTranslator) create(r *pg.RangeVar) *pg.RangeVar {
	if a.checkDatabase(r); r.Relpersistence == "t" && r.Schemaname == "" {
		r.Schemaname = "pg_temp"
	}
	namespace := a.target(r.Schemaname, r.Location)
	if r.Relpersistence == "t" && !a.out.Temporary {
		a.fail(r.Location, problem.InvalidDefinition, "cannot create temporary relation in non-temporary schema")
	}
	a.out.Unlogged = r.Relpersistence == "u"
	r.Catalogname, r.Schemaname, r.Relpersistence = "", namespace, "p"
	return r
}

// onCommit records the ON COMMIT clause of a table that has been passed to create.
func (a ddlTranslator) onCommit(action pg.OnCommitAction, r *pg.RangeVar) {
	switch {
	case action > pg.OnCommitAction_ONCOMMIT_NOOP && !a.out.Temporary:
		a.fail(-1, problem.InvalidDefinition, "ON COMMIT can only be used on temporary tables")
	case action == pg.OnCommitAction_ONCOMMIT_DELETE_ROWS:
		a.unsupported(-1, "ON COMMIT DELETE ROWS")
	case action == pg.OnCommitAction_ONCOMMIT_DROP:
		a.out.DropAtCommit = r.Relname
	}
}

func (a ddlTranslator) target(schema string, at int32) string {
	namespace, err := a.Catalog.Target(schema)
	a.check(at, err)
	a.out.Temporary = namespace == a.Catalog.Temporary
	return namespace
}

// resolveNames qualifies the names of the existing relations in a tree.
func (d *definer) resolveNames(m protoreflect.Message) {
	switch n := m.Interface().(type) {
	case *pg.RangeVar:
		if d.checkDatabase(n); n.Schemaname == "" && n.Relname == d.created.GetRelname() && d.isOnPath(d.created.Schemaname) {
			n.Schemaname = d.created.Schemaname
		} else if n != d.created {
			n.Catalogname, n.Schemaname, n.Inh = "", d.Catalog.Find(n.Schemaname, n.Relname), true
		}
	case *pg.DefElem:
		if list := n.Arg.GetList(); n.Defname == "owned_by" && len(list.GetItems()) > 1 {
			list.Items = d.resolved(list.Items, 1)
		} else if n.Defname == "sequence_name" {
			list.Items = d.resolved(list.Items, 0)
		}
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && f.IsList() {
			for i := range v.List().Len() {
				d.resolveNames(v.List().Get(i).Message())
			}
		} else if f.Message() != nil {
			d.resolveNames(v.Message())
		}
		return true
	})
}

// isOnPath reports whether an unqualified name would find a new relation in a namespace.
func (d *definer) isOnPath(namespace string) bool {
	first, _ := d.Catalog.Target("") // empty if the path is
	return namespace == first || namespace == d.Catalog.Temporary
}

// resolved qualifies the name of an existing object, after which inner more names follow.
func (d *definer) resolved(names []*pg.Node, inner int) []*pg.Node {
	end := len(names) - inner
	if end < 1 {
		d.fail(-1, problem.SyntaxError, "the name must be qualified")
	}
	return slices.Concat([]*pg.Node{pg.MakeStrNode(d.Catalog.Find(qualified(names[:end])))}, names[end-1:])
}

// resolveObjects qualifies the names that are not RangeVars. It reports whether it knows the statement.
func (d *definer) resolveObjects(n *pg.Node) bool {
	switch s := n.Node.(type) {
	case *pg.Node_CreateSeqStmt:
		d.created = ddlTranslator{d.analyzer}.create(s.CreateSeqStmt.Sequence)
	case *pg.Node_CreateEnumStmt:
		schema, name := qualified(s.CreateEnumStmt.TypeName)
		s.CreateEnumStmt.TypeName = each([]string{ddlTranslator{d.analyzer}.target(schema, -1), name}, pg.MakeStrNode)
	case *pg.Node_AlterEnumStmt:
		s.AlterEnumStmt.TypeName = d.resolved(s.AlterEnumStmt.TypeName, 0)
		d.keepEmptyLabels(s.AlterEnumStmt)
	case *pg.Node_CreateSchemaStmt:
		s.CreateSchemaStmt.Schemaname = d.Catalog.Namespace(s.CreateSchemaStmt.Schemaname)
	case *pg.Node_AlterObjectSchemaStmt:
		s.AlterObjectSchemaStmt.Newschema = d.Catalog.Namespace(s.AlterObjectSchemaStmt.Newschema)
	case *pg.Node_DropStmt:
		d.objects(s.DropStmt.RemoveType, s.DropStmt.Objects...)
	case *pg.Node_CommentStmt:
		d.objects(s.CommentStmt.Objtype, s.CommentStmt.Object)
	case *pg.Node_RenameStmt:
		d.objects(s.RenameStmt.RenameType, s.RenameStmt.Object)
	case *pg.Node_AlterOwnerStmt:
		d.objects(s.AlterOwnerStmt.ObjectType, s.AlterOwnerStmt.Object)
	case *pg.Node_GrantStmt:
		if g := s.GrantStmt; g.IsGrant && g.Objtype == pg.ObjectType_OBJECT_SCHEMA && len(g.Privileges) == 0 { // Kalam's ALL includes the tables
			g.Privileges = each([]string{"usage", "create"}, func(name string) *pg.Node {
				return &pg.Node{Node: &pg.Node_AccessPriv{AccessPriv: &pg.AccessPriv{PrivName: name}}}
			})
		}
		if g := s.GrantStmt; g.Objtype == pg.ObjectType_OBJECT_TABLE && d.areSequences(g.Objects) {
			g.Objtype = pg.ObjectType_OBJECT_SEQUENCE
		}
		d.objects(pg.ObjectType_OBJECT_SCHEMA, s.GrantStmt.Objects...)
	case *pg.Node_AlterDefaultPrivilegesStmt:
		for _, o := range s.AlterDefaultPrivilegesStmt.Options {
			d.objects(pg.ObjectType_OBJECT_SCHEMA, o.GetDefElem().GetArg().GetList().GetItems()...)
		}
	case *pg.Node_RefreshMatViewStmt:
		s.RefreshMatViewStmt.SkipData = false // a view is always populated
	case *pg.Node_AlterSeqStmt, *pg.Node_TruncateStmt:
	default:
		return false
	}
	return true
}

// areSequences reports whether all objects of a GRANT name sequences.
func (d *definer) areSequences(objects []*pg.Node) bool {
	return !slices.ContainsFunc(objects, func(n *pg.Node) bool {
		r := n.GetRangeVar()
		return r == nil || d.Catalog.Catalog.Sequence(d.Catalog.Find(r.Schemaname, r.Relname), r.Relname) == nil
	})
}

func (d *definer) objects(kind pg.ObjectType, objects ...*pg.Node) {
	inner := 0
	if kind == pg.ObjectType_OBJECT_COLUMN || kind == pg.ObjectType_OBJECT_POLICY || kind == pg.ObjectType_OBJECT_TABCONSTRAINT {
		inner = 1
	}
	for _, n := range objects {
		if s := n.GetString_(); s != nil && kind == pg.ObjectType_OBJECT_SCHEMA {
			s.Sval = d.Catalog.Namespace(s.Sval)
		} else if list := n.GetList(); list != nil {
			list.Items = d.resolved(list.Items, inner)
		} else if t := n.GetTypeName(); t != nil {
			t.Names = d.resolved(t.Names, 0)
		}
	}
}

// analyzeDefinition runs f, and returns the error with which it fails.
func analyzeDefinition(text string, o Options, f func(*definer)) (err error) {
	defer func() {
		if value := recover(); value != nil {
			failed, _ := value.(failure)
			err = cmp.Or(failed.err, fmt.Errorf("translate a definition: %v", value))
		}
	}()
	d := &definer{analyzer: newAnalyzer(text, o), expressions: map[string]string{}}
	d.defines = true
	f(d)
	return nil
}
