// Package groupscope determines the Raft groups whose rows a statement may read, so that it need not
// wait for the others. It runs before the statement is parsed, and treats every identifier as the
// possible name of a schema and of a relation. It may therefore return too many groups, but never too
// few. The statements that routines, triggers and EXECUTE run have scopes of their own.
package groupscope

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// State is the part of *materializer.Materializer that this package uses.
type State interface {
	Catalog() *catalog.Catalog
	OutdatedGroups() log.GroupSet
}

// Scope is the argument of log.CatchUp.Limit.
type Scope = func() log.GroupSet

// All is the scope of a statement that may read anything.
func All() log.GroupSet { return log.AllGroups }

// Catalog is the scope of a statement that reads the first group alone.
func Catalog() log.GroupSet { return log.CatalogGroup }

// none is the scope of a statement that needs only privileges, which any group can confirm.
func none() log.GroupSet { return 0 }

// GroupOf returns the set of the group that has a table.
func GroupOf(c *catalog.Catalog, id log.TableID) log.GroupSet {
	return log.GroupSet(0).With(c.GroupOf(log.Partition{Table: id}))
}

// Within returns s with the catalog of a transaction.
func Within(s State, c *catalog.Catalog) State { return private{s, c} }

type private struct {
	State
	catalog *catalog.Catalog
}

func (p private) Catalog() *catalog.Catalog { return p.catalog }

// OfStatement returns the scope of a statement whose unqualified names are in one of the schemas. It has the
// first group only if the statement names one of its tables, or describes or changes the catalog. known
// may be nil.
func OfStatement(s State, known *Cache, piece parse.Piece, schemas []string) Scope {
	named := func(w *walk) { known.walk(w, piece.Text(), schemas) }
	switch piece.FirstWord() {
	case "select", "insert", "update", "delete", "merge", "with", "values", "table", "from", "take", "copy", "explain", "call", "prepare", "execute", "",
		"do", "lock", "truncate":
		return scope(s, named)
	case "begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release", "set", "reset", "discard", "deallocate":
		return none
	case "show", "notify", "unlisten":
		return Catalog
	}
	if !readsOnlyNamed(piece) {
		return All
	}
	return scope(s, func(w *walk) {
		w.builds = true
		named(w)
		w.groups |= log.CatalogGroup
	})
}

// OfText returns the scope of a part of a query.
func OfText(s State, sql string, schemas []string) Scope {
	return scope(s, func(w *walk) { w.text(sql, schemas...) })
}

// OfTables returns the scope of a write to some tables.
func OfTables(s State, ids ...log.TableID) Scope {
	return scope(s, func(w *walk) {
		for _, id := range ids {
			w.table(w.catalog.TableByID(id))
		}
	})
}

// OfBuild returns the scope of the work that fills a materialized view.
func OfBuild(s State, id log.TableID) Scope {
	return scope(s, func(w *walk) {
		w.builds = true
		w.table(w.catalog.TableByID(id))
	})
}

// OfName is OfTables for a table that may not exist.
func OfName(s State, schema, name string) Scope {
	return scope(s, func(w *walk) { w.relation(schema, name) })
}

// scope repeats a walk whenever the catalog has changed.
func scope(s State, start func(*walk)) Scope {
	var mu sync.Mutex
	var last walk
	return func() log.GroupSet {
		mu.Lock()
		defer mu.Unlock()
		if c := s.Catalog(); c != last.catalog {
			last = walk{catalog: c, seen: map[any]bool{}}
			start(&last)
		}
		if last.describes {
			return last.groups | log.CatalogGroup | s.OutdatedGroups()
		}
		return last.groups
	}
}

// walk collects the groups of relations and of everything that they depend on.
type walk struct {
	catalog *catalog.Catalog
	seen    map[any]bool // tables, views and calls
	builds  bool         // the queries of materialized views may run
	reach
}

// reach is the result of a walk.
type reach struct {
	groups    log.GroupSet
	describes bool // it includes PostgreSQL's catalog, which shows the indexes that are ready
}

// maxName is the length in bytes at which PostgreSQL's dialect truncates an identifier.
const maxName = 63

// text adds the relations that some SQL may name.
func (w *walk) text(sql string, path ...string) {
	names := map[string]bool{}
	draws := false // the last word takes the name of a sequence
	for t := range parse.Tokens(sql) {
		switch t.Kind {
		case parse.TokenString:
			if draws {
				for part := range parse.Tokens(strings.Trim(t.Text, "'")) {
					names[part.Name()] = true
				}
			}
			continue
		case parse.TokenWord:
			draws = t.Is("nextval") || t.Is("setval")
			names[t.Name()], names[lowerASCII(t.Text)] = true, true // the dialects fold other letters differently
		case parse.TokenQuoted:
			names[t.Name()] = true
		default:
			continue
		}
		if len(t.Text) > maxName || t.Start > 0 && sql[t.Start-1] == '&' { // U&"d\0061ta" is data
			w.groups = log.AllGroups
			return
		}
	}
	schemas := slices.AppendSeq(append([]string{catalog.DefaultNamespace}, path...), maps.Keys(names))
	schemas = slices.DeleteFunc(schemas, func(s string) bool { return !w.catalog.HasNamespace(s) })
	slices.Sort(schemas)
	schemas = slices.Compact(schemas)
	for name := range names {
		if strings.HasPrefix(name, "pg_") || name == "information_schema" || name == "cron" {
			w.describes = true
		}
		for _, schema := range schemas {
			w.relation(schema, name)
			for _, o := range w.catalog.Objects().Named(catalog.RoutineObject, schema, name) {
				w.routine(o, schemas)
			}
		}
	}
}

// routineCall is a routine with the schemas in which its body may find names.
type routineCall struct {
	id      uint32
	schemas string
}

// routine adds what the body of a routine may name, because it may be inlined.
func (w *walk) routine(o *catalog.Object, schemas []string) {
	call := routineCall{o.ID, strings.Join(schemas, "\x00")}
	if w.seen[call] {
		return
	}
	w.seen[call] = true
	d, err := catalog.DefinitionOf[routinedef.Definition](o)
	if err != nil {
		w.groups = log.AllGroups
		return
	}
	parts := []string{d.Body}
	for _, p := range d.Params {
		parts = append(parts, p.Default)
	}
	for _, s := range d.Settings { // search_path names schemas
		parts = append(parts, s.Value)
	}
	w.text(strings.Join(parts, "\n"), append(slices.Clip(schemas), o.Namespace, o.Owner)...)
}

func lowerASCII(word string) string {
	return strings.Map(func(r rune) rune {
		if r < utf8.RuneSelf {
			return unicode.ToLower(r)
		}
		return r
	}, word)
}

// query adds what the query of a view reads.
func (w *walk) query(sql, home string, uses []catalog.ViewUse) {
	for _, u := range uses {
		w.relation(u.Namespace, u.Name)
	}
	w.text(sql, home)
}

func (w *walk) relation(schema, name string) {
	w.table(w.catalog.TableNamed(schema, name))
	if v := w.catalog.StoredView(schema, name); v != nil && !w.seen[v] {
		w.seen[v] = true
		w.query(v.Query, v.Home, v.Uses)
	}
	if q := w.catalog.Sequence(schema, name); q != nil {
		w.groups = w.groups.With(q.Counter.Group())
	}
	if schema == catalog.SystemNamespace { // its tables and views describe all groups
		w.groups = log.AllGroups
	}
}

// table adds t, which may be nil.
func (w *walk) table(t *catalog.Table) {
	if t == nil || w.seen[t] {
		return
	}
	w.seen[t] = true
	w.groups |= GroupOf(w.catalog, t.ID)
	if t.Derived != nil {
		for _, s := range t.Sources() {
			w.table(w.catalog.TableByID(s.Table))
		}
	}
	if t.Derived != nil && w.builds { // only an incremental view has Sources
		for _, g := range t.Derived.Generations() {
			w.query(g.Query, g.Home, g.Uses)
		}
	}
	for _, p := range w.catalog.Rights().Policies(t.ID) {
		w.text(p.Using, p.Schema, t.Namespace)
		w.text(p.Check, p.Schema, t.Namespace)
	}
}
