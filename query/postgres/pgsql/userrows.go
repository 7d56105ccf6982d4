package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// confiner restricts a statement to the rows of one user.
type confiner struct{ *analyzer }

// A statement of a routine reaches other users only in the tables whose column _user it names. The engine
// shows it either one user or all, so a second translation adds a condition to each of its other tables.

// RowOwnerVariable is the variable with the user for whom a statement runs; see Embedding.Confined.
const RowOwnerVariable = "$row owner"

// hasUserRows reports whether a relation is a user table, or a view that reads one.
func hasUserRows(c *catalog.Catalog, name catalog.ViewUse) bool {
	if t := c.TableNamed(name.Namespace, name.Name); t != nil {
		return t.Kind == catalog.User
	}
	v := c.StoredView(name.Namespace, name.Name)
	return v != nil && slices.ContainsFunc(v.Uses, func(u catalog.ViewUse) bool { return hasUserRows(c, u) })
}

// namedAmong returns the locations of the sources whose column _user is named, or nil if there are none.
func namedAmong(sources []*source) (named map[int32]bool) {
	for _, src := range sources {
		if !src.namesUser {
			continue
		}
		if named == nil {
			named = map[int32]bool{}
		}
		named[src.location] = true
	}
	return named
}

// needsConfinement reports whether the statement must be translated again with Options.named.
func (a confiner) needsConfinement() bool {
	return a.Embedding != nil && a.Embedding.Confined && a.named == nil && a.out.NamesUser &&
		slices.ContainsFunc(a.userSources, func(src *source) bool {
			return !src.namesUser || !tellsUsersApart(a.Catalog.Catalog, src.relation)
		})
}

// ownRows returns the condition that hides other users in src, or nil if it needs none. It refuses a
// view in which they could not be told apart.
func (a confiner) ownRows(src *source) *sqltree.Node {
	isOpen := a.named[src.location]
	if a.named == nil || a.Embedding == nil && !isOpen || !slices.Contains(a.userSources, src) {
		return nil
	}
	i := slices.IndexFunc(src.columns, func(c *column) bool { return c.field == catalog.UserColumn })
	if i < 0 && !isOpen || !tellsUsersApart(a.Catalog.Catalog, src.relation) {
		a.check(src.location, problem.New(problem.Unsupported, "view %q would show the rows of all users, because its statement names _user", src.name).
			WithHint("read the view in a statement that does not name _user, or give it that column and join all its user tables by it"))
	}
	if isOpen {
		return nil
	}
	return a.must(src.location)(a.env.Operator("=", src.columns[i].value(), embedder(a).variable([]string{RowOwnerVariable}))).Node
}

// confined applies ownRows to a table in the FROM clause of s.
func (a confiner) confined(item from, s *scope) from {
	src := item.sources[0]
	own := a.ownRows(src)
	switch {
	case own == nil:
	case isLocked(src, s.tree): // a subquery cannot be locked
		if a.lockedRows == nil {
			a.lockedRows = map[*pg.SelectStmt]*sqltree.Node{}
		}
		a.lockedRows[s.tree] = allOf(a.lockedRows[s.tree], own)
	default:
		columns := sqltree.List.Of(each(src.columns, func(c *column) *sqltree.Node {
			isNeeded := !c.hidden || c.field != datafile.OpColumn || strings.Contains(strings.ToLower(a.text), c.field)
			return when(isNeeded, c.node) // only a scan has _op
		})...)
		rows := sqltree.Query.Of(sqltree.Select.Of(columns), sqltree.From.Of(item.node), sqltree.Where.Of(own))
		item.node = sqltree.As.Of(sqltree.Group.Of(rows), src.alias)
	}
	return item
}

// isLocked reports whether a locking clause of st, which may be nil, applies to src.
func isLocked(src *source, st *pg.SelectStmt) bool {
	return slices.ContainsFunc(st.GetLockingClause(), func(n *pg.Node) bool {
		tables := n.GetLockingClause().LockedRels
		return len(tables) == 0 || slices.ContainsFunc(tables, func(t *pg.Node) bool { return t.GetRangeVar().Relname == src.name })
	})
}

// withLockedRows adds to the WHERE of st the conditions that confined has left for it.
func (a confiner) withLockedRows(st *pg.SelectStmt, where *sqltree.Node) *sqltree.Node {
	defer delete(a.lockedRows, st)
	return allOf(where, a.lockedRows[st])
}

// found translates the condition by which a write finds the rows of its table.
func (w writer) found(n *pg.Node, clause string) *sqltree.Node {
	return allOf(w.condition(n, w.scope, clause), confiner{w.analyzer}.ownRows(w.table.sources[0]))
}

// returnedTargets translates RETURNING, where the column _user does not widen the write.
func (w writer) returnedTargets(list []*pg.Node) []target {
	for _, src := range w.scope.sources {
		defer func(named bool) { src.namesUser = named }(src.namesUser)
	}
	return queryTranslator{w.analyzer}.targets(list, w.scope)
}

// mergedValues translates the INSERT of a MERGE. Its column _user lets it add rows for any user, but does
// not widen the rows that are matched.
func (w writer) mergedValues(c *pg.MergeWhenClause, s *scope) []*sqltree.Node {
	src := w.table.sources[0]
	defer func(named bool) {
		w.mergesUser = w.mergesUser || src.namesUser && slices.Contains(w.userSources, src)
		src.namesUser = named
	}(src.namesUser)
	return w.valuesClauses(c.TargetList, c.Override, [][]*pg.Node{c.Values}, s)
}

// allOf returns the conjunction of two optional conditions.
func allOf(x, y *sqltree.Node) *sqltree.Node {
	if y == nil {
		return x
	}
	return sqltree.Chain("AND", sqltree.Group.Of(x), y)
}
