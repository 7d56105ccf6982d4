package pgsql

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Rename edits texts in PostgreSQL's dialect so that they keep their meaning when a relation or one of its
// columns gets another name. The columns of their results keep their names.
type Rename struct {
	Before, After Options
	Old, Next     catalog.ViewUse // equal if a column is renamed
	From, To      string          // the column; empty if the relation is renamed
}

var errNotRenamed = problem.New(problem.Unsupported, "it cannot be expressed with the new name")

// Statement returns a query or a write after the rename.
func (r Rename) Statement(sql string) (renamed string, _ error) {
	if !succeeds(func() { renamed = deparsed(r.tree(sql)) }) {
		return "", errNotRenamed
	}
	return renamed, nil
}

// View returns the stored query of v after the rename, or "" unless it has a valid source. next is v in After.
func (r Rename) View(v, next *catalog.StoredView) (query string) {
	return editedView(v, next, r.Before, r.After, r.Statement)
}

// EditView is like Rename.View for another edit of the source, within one catalog.
func EditView(v *catalog.StoredView, edit func(source string) string, o Options) (query string) {
	return editedView(v, v, o, o, func(source string) (string, error) { return edit(source), nil })
}

func editedView(v, next *catalog.StoredView, before, after Options, edit func(string) (string, error)) (query string) {
	source, form, ok := recordedSource(v, before.forDefinition(v.Query))
	if !ok {
		return ""
	}
	if source, err := edit(source); err == nil {
		after = after.in(form.Zone)
		after.narrowColumns, after.release04, after.roundsQuotients = form.narrowColumns, form.release04, form.roundsQuotients
		after.roundsViews = form.roundsViews
		query, _, _ = translateView(next, source, after) // it is empty after an error
	}
	return query
}

// Policy returns a stored condition of a policy on t with the source that it has after the rename. Only
// conditions with inlined functions record one.
func (r Rename) Policy(t *catalog.Table, stored string) (string, error) {
	source, functions := InlinedSource(stored)
	if source == "" {
		return stored, nil
	}
	next := source
	if !succeeds(func() { next = parenthesized(r.condition(t, source)) }) {
		return "", errNotRenamed
	}
	return strings.Replace(stored, quoteSource(source+functions), quoteSource(next+functions), 1), nil
}

func (r Rename) condition(t *catalog.Table, source string) *pg.Node {
	sql := "SELECT " + source + " FROM " + quote(t.Namespace) + "." + quote(t.Name)
	if r.From != "" {
		tree := r.tree(sql)
		require(tree.GetSelectStmt().FromClause[0].GetRangeVar() != nil)
		return firstItem(tree)
	}
	tree, b := queryTree(sql), bindingsOf(sql, r.Before)
	own := tree.GetSelectStmt().FromClause[0].GetRangeVar()
	visit(tree, func(ref *pg.ColumnRef) { // the table of a policy cannot have an alias
		if c := b.columns[ref.Location]; r.isOld(own) && len(ref.Fields) > 1 && c != nil && c.of != nil && c.of.location == own.Location {
			ref.Fields = each([]string{r.After.Catalog.Schema(r.Next.Namespace), r.Next.Name, c.Name}, pg.MakeStrNode)
		}
		if src := b.rows[ref.Location]; r.isOld(own) && src != nil && src.location == own.Location {
			ref.Fields = append([]*pg.Node{pg.MakeStrNode(r.Next.Name)}, when(isStar(ref.Fields), ref.Fields[len(ref.Fields)-1:])...)
		}
	})
	r.renameRelation(firstItem(tree))
	return firstItem(tree)
}

// tree returns the renamed statement. It panics if it cannot.
func (r Rename) tree(sql string) *pg.Node {
	tree := printableTree(sql)
	if r.From == "" {
		r.renameRelation(tree)
		return tree
	}
	// The stars of a routine remain if that is possible, because its result may grow with its table.
	before, texts := bindingsOf(sql, r.Before), []string{sql}
	isDerived := func(src *source) bool { return src.relation.Name == "" }
	switch expanded := r.withoutStars(sql, before); {
	case expanded == sql:
	case r.Before.Embedding == nil || slices.ContainsFunc(slices.Collect(maps.Values(before.rows)), isDerived):
		texts = []string{expanded}
	default:
		texts = []string{sql, expanded}
	}
	for _, text := range texts {
		if edited := r.inPlace(text); edited != nil {
			return edited
		}
	}
	keepingNames(tree, func() { r.renameFields(tree, before) })
	r.keepOldName(tree)
	require(len(bindingsOf(deparsed(tree), r.After).columns) >= len(before.columns))
	return tree
}

// withoutStars expands the stars that include the column, whose results would get its new name. The result of a
// routine has no names.
func (r Rename) withoutStars(sql string, b *bindings) string {
	tree, stars, found := printableTree(sql), &bindings{stars: maps.Clone(b.stars)}, false
	for _, n := range when(r.Before.Embedding != nil, slices.Concat(tree.GetSelectStmt().GetTargetList(), returningList(tree))) {
		if ref := n.GetResTarget().Val.GetColumnRef(); ref != nil {
			delete(stars.stars, ref.Location)
		}
	}
	stars.expandStars(tree, func(c *column) bool {
		found = found || r.isRenamed(c)
		return r.isRenamed(c)
	})
	if !found {
		return sql
	}
	return deparsed(tree)
}

func (r Rename) isRenamed(c *column) bool {
	return c.isOf(r.Old) && c.field == r.From && c.Name == r.From
}

// inPlace returns a statement with the new name in the references to the column, or nil if that has another meaning.
func (r Rename) inPlace(sql string) *pg.Node {
	_, before, err := bind(sql, r.Before)
	if err != nil {
		return nil // the columns of a star may have no valid names
	}
	for _, qualified := range []bool{false, true} {
		tree := printableTree(sql)
		keepingNames(tree, func() {
			r.renameFields(tree, before)
			r.renameColumn(tree, before, qualified)
		})
		if !isNatural(tree) && succeeds(func() { require(r.sameColumns(before.columns, bindingsOf(deparsed(tree), r.After).columns)) }) {
			return tree
		}
	}
	return nil
}

func isNatural(tree *pg.Node) (found bool) {
	visit(tree, func(j *pg.JoinExpr) { found = found || j.IsNatural })
	return found
}

// sameColumns reports whether the bindings of two texts have the same columns in the same order.
func (r Rename) sameColumns(before, after map[int32]*column) bool {
	identities := func(columns map[int32]*column) []string {
		return each(slices.Sorted(maps.Keys(columns)), func(at int32) string {
			c := columns[at]
			if c.of == nil {
				return when(c.Name != r.From && c.Name != r.To, c.Name)
			}
			return c.of.name + "." + strconv.Itoa(slices.Index(c.of.columns, c))
		})
	}
	return slices.Equal(identities(before), identities(after))
}

func (r Rename) isOld(v *pg.RangeVar) bool {
	return v.GetRelname() == r.Old.Name && r.Before.Catalog.Find(v.Schemaname, v.Relname) == r.Old.Namespace
}

// references returns the names of the relation in a tree. It removes its schema from the names of columns,
// which could not refer to an alias otherwise.
func (r Rename) references(tree *pg.Node) (all []*pg.RangeVar) {
	shadowed, locked := false, map[*pg.RangeVar]bool{}
	visit(tree, func(c *pg.CommonTableExpr) { shadowed = shadowed || c.Ctename == r.Old.Name })
	visit(tree, func(c *pg.LockingClause) { visit(c, func(v *pg.RangeVar) { locked[v] = true }) })
	visit(tree, func(v *pg.RangeVar) {
		if r.isOld(v) && !locked[v] && (v.Schemaname != "" || !shadowed) {
			all = append(all, v)
		}
	})
	visit(tree, func(ref *pg.ColumnRef) {
		if names := words(ref.Fields); len(names) == 3 && names[1] == r.Old.Name && r.Before.Catalog.Namespace(names[0]) == r.Old.Namespace {
			ref.Fields = ref.Fields[1:]
		}
	})
	return all
}

// renameRelation makes the old name an alias if either name occurs elsewhere in the tree.
func (r Rename) renameRelation(tree *pg.Node) {
	all, schema, needsAlias := r.references(tree), r.After.Catalog.Schema(r.Next.Namespace), false
	isEither := func(name string) bool { return name == r.Old.Name || name == r.Next.Name }
	visit(tree, func(ref *pg.ColumnRef) { needsAlias = needsAlias || slices.ContainsFunc(words(ref.Fields), isEither) })
	visit(tree, func(a *pg.Alias) { needsAlias = needsAlias || isEither(a.Aliasname) })
	visit(tree, func(v *pg.RangeVar) { needsAlias = needsAlias || isEither(v.Relname) && !slices.Contains(all, v) })
	for _, v := range all {
		if needsAlias && v.Alias == nil && r.Old.Name != r.Next.Name {
			v.Alias = &pg.Alias{Aliasname: r.Old.Name}
		}
		v.Schemaname, v.Relname = schema, r.Next.Name
	}
	visit(tree, func(t *pg.TypeName) { // its row type
		if given, name := qualified(t.Names); given != "" && r.isOld(&pg.RangeVar{Schemaname: given, Relname: name}) {
			t.Names = each([]string{schema, r.Next.Name}, pg.MakeStrNode)
		}
	})
}

// renameFields renames the column in the values of the relation's row type. A function in FROM keeps the
// old name by an alias.
func (r Rename) renameFields(tree *pg.Node, b *bindings) {
	row := (&pgvalue.TypeName{Namespace: r.Old.Namespace, Name: r.Old.Name}).OID()
	visit(tree, func(ref *pg.ColumnRef) {
		if lastWord(ref.Fields) == r.From && rowOf(r.Before.Embedding, b.variables[ref.Location]).OID == row {
			ref.Fields[len(ref.Fields)-1] = pg.MakeStrNode(r.To)
		}
	})
	visit(tree, func(in *pg.A_Indirection) {
		for i, name := range words(in.Indirection) {
			if name == r.From && b.fields[selectionOf(in.Arg, i)] == row {
				in.Indirection[i] = pg.MakeStrNode(r.To)
			}
		}
	})
	b.rowItems(tree, r.Old, r.Before, func(item *pg.RangeFunction, src *source) {
		names := each(src.columns, func(c *column) string { return catalog.UnescapedName(c.Name) })
		if i := slices.Index(names, r.From); i >= len(item.Alias.GetColnames()) {
			item.Alias = &pg.Alias{Aliasname: src.name, Colnames: each(names[:i+1], pg.MakeStrNode)}
		}
	})
}

// renameColumn replaces the references to the column. With qualify, it also qualifies them, and the columns
// and variables that the new name could capture.
func (r Rename) renameColumn(tree *pg.Node, b *bindings, qualify bool) {
	if qualify {
		b.numberVariables(tree, r.Before.Embedding, r.To)
	}
	visit(tree, func(n *pg.Node) { r.renameTargets(n, b.columns) })
	visit(tree, func(ref *pg.ColumnRef) {
		c := b.columns[ref.Location]
		if c == nil || c.of == nil {
			return
		}
		if r.isRenamed(c) {
			ref.Fields[len(ref.Fields)-1] = pg.MakeStrNode(r.To)
		}
		if qualify && len(ref.Fields) == 1 && lastWord(ref.Fields) == r.To && c.of.name != "" {
			ref.Fields = slices.Insert(ref.Fields, 0, pg.MakeStrNode(c.of.name))
		}
	})
}

// renameTargets renames the column where n, if it is a write to the relation, names it without FROM.
func (r Rename) renameTargets(n *pg.Node, columns map[int32]*column) {
	insert, update, merge := n.GetInsertStmt(), n.GetUpdateStmt(), n.GetMergeStmt()
	if !r.isOld(cmp.Or(insert.GetRelation(), update.GetRelation(), merge.GetRelation())) {
		return
	}
	conflict := insert.GetOnConflictClause()
	targets := slices.Concat(insert.GetCols(), conflict.GetTargetList(), update.GetTargetList())
	for _, clause := range merge.GetMergeWhenClauses() {
		targets = append(targets, clause.GetMergeWhenClause().TargetList...)
	}
	for _, target := range targets {
		if t := target.GetResTarget(); t.Name == r.From {
			t.Name = r.To
		}
	}
	if conflict == nil {
		return
	}
	visit(conflict, func(e *pg.IndexElem) { e.Name = cmp.Or(when(e.Name == r.From, r.To), e.Name) })
	visit(conflict, func(ref *pg.ColumnRef) {
		if c := columns[ref.Location]; c != nil && c.of == nil && c.Name == r.From { // of EXCLUDED, or of the index
			ref.Fields[len(ref.Fields)-1] = pg.MakeStrNode(r.To)
		}
	})
}

// keepOldName replaces the relation with a subquery in which the column has its old name. That works for
// stars and for joins by name, but not for the target of a write.
func (r Rename) keepOldName(tree *pg.Node) {
	all, named, whole := r.references(tree), map[string]bool{r.From: true}, isNatural(tree) || contains[*pg.A_Star](tree)
	visit(tree, func(s *pg.String) { named[s.Sval] = true })
	visit(tree, func(a *pg.Alias) { whole = whole || a.Colnames != nil })
	visit(tree, func(ref *pg.ColumnRef) {
		isRow := func(v *pg.RangeVar) bool { return cmp.Or(v.Alias.GetAliasname(), v.Relname) == lastWord(ref.Fields) }
		whole = whole || slices.ContainsFunc(all, isRow)
	})
	relation, err := r.Before.Catalog.Relation(r.Old.Namespace, r.Old.Name)
	require(err == nil)
	var items []string
	for _, c := range relation.Columns {
		if named[c.Name] || whole && !c.Hidden {
			items = append(items, when(c.Name == r.From, quote(r.To)+" AS ")+quote(c.Name))
		}
	}
	visit(tree, func(n *pg.Node) {
		if v := n.GetRangeVar(); slices.Contains(all, v) {
			query := queryTree("SELECT " + strings.Join(items, ", ") + " FROM " + quote(r.Before.Catalog.Schema(r.Old.Namespace)) + "." + quote(r.Old.Name))
			n.Node = &pg.Node_RangeSubselect{RangeSubselect: &pg.RangeSubselect{Subquery: query, Alias: cmp.Or(v.Alias, &pg.Alias{Aliasname: v.Relname})}}
		}
	})
}
