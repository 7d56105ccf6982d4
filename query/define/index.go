package define

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// CreateIndex defines an index and waits until it is built. The index is built even if the client
// disconnects. In a transaction, it is built after the commit.
func (e *Engine) CreateIndex(ctx context.Context, of call.Statement, once write.Once, st parse.CreateIndex) (result.Summary, error) {
	return e.begin(of, once).addIndex(ctx, st, false)
}

// indexViewKey runs CREATE UNIQUE INDEX on a materialized view. Nothing could enforce such an index,
// so the query of the view must imply it. Otherwise, PostgreSQL's dialect creates an ordinary index.
func (s *statement) indexViewKey(ctx context.Context, st parse.AlterTable) (result.Summary, error) {
	if err := s.Writer.Require(ctx, feature.Pipelines, "a unique index of a materialized view"); err != nil {
		return result.Summary{}, err
	}
	action := st.Actions[0]
	return s.addIndex(ctx, parse.CreateIndex{Name: action.Keys[0].Name, IfNotExists: action.Lenient, Table: st.Table, Key: action.Keys[0]}, true)
}

func (s *statement) addIndex(ctx context.Context, st parse.CreateIndex, unique bool) (result.Summary, error) {
	ctx, err := s.indexConcurrently(ctx, st.Table, st.Name)
	if err != nil {
		return result.Summary{}, err
	}
	exists, name := false, st.Name
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.OwnTable(c, st.Table)
		if err != nil {
			return nil, call.At(err, st.Table.Position)
		}
		if other, _ := c.Index(t.Namespace, st.Name); other != nil && st.IfNotExists {
			exists = true
			return nil, nil
		}
		for i := 0; st.Name == "" && (i == 0 || c.IndexedTable(t.Namespace, name) != nil); i++ {
			name = defaultKeyName(t, st.Key, "idx", i)
		}
		ms, err := s.createIndex(c, t, name, st.Key)
		if err != nil || !unique {
			return ms, s.Locate(err)
		}
		d := ddl.Edit(c).Add(ms, nil).MarkUnique(t.ID, name, s.Now)
		if err := d.Apply(); err != nil {
			return nil, err
		}
		err = derived.CheckUniqueIndexes(d.Catalog.TableByID(t.ID))
		if s.Translated && problem.Is(err, problem.Unsupported) {
			return ms, nil
		}
		return d.Add(nil, err).Result()
	})
	if err == nil && !exists && s.Transaction() == nil {
		err = s.engine.builder.wait(ctx, s.NamespaceOf(st.Table), name)
		sum.Position = s.Log.Position()
	}
	if t, ix := s.Catalog(s.Materializer).Index(s.NamespaceOf(st.Table), name); ix != nil && !exists {
		sum.Warnings = indexWarnings(t, ix)
		if unique && !ix.Unique {
			sum.Warnings = append(sum.Warnings, fmt.Sprintf("index %q is created without UNIQUE, because the query of the view may return duplicates", name))
		}
	}
	return sum, err
}

// indexWarnings tells what a new index does not speed up.
func indexWarnings(t *catalog.Table, ix *catalog.Index) []string {
	isAddress := func(place int) bool {
		oid := pgvalue.Of(t.Schema().Columns[place].Type).OID
		return oid == pgvalue.Inet || oid == pgvalue.CIDR
	}
	switch {
	case ix.IsUnused() && t.Derived != nil && slices.ContainsFunc(ix.Declared.Parts, func(p catalog.KeyPart) bool { return p.Expr != nil }):
		return []string{fmt.Sprintf("index %q is recorded but not used: a materialized view can index only its columns, so add the expression to its query", ix.Name)}
	case slices.ContainsFunc(t.IndexedColumns(ix), isAddress):
		return []string{fmt.Sprintf("index %q finds addresses by equality and by subnet, but not by their order", ix.Name)}
	case ix.IsUnused():
		return []string{fmt.Sprintf("index %q is recorded but not used: only a btree or hash index, or a gin or gist index on a tsvector, speeds up queries", ix.Name)}
	case ix.IsInverted() && len(ix.Inverted) < len(ix.Declared.Parts):
		return []string{fmt.Sprintf("index %q is used only for text search, and not for its other columns", ix.Name)}
	}
	return nil
}

func (s *statement) createIndex(c *catalog.Catalog, t *catalog.Table, name string, st parse.Key) ([]mutation.Mutation, error) {
	var columns []string
	for i, n := range st.Parts {
		if column, ok := n.(expr.Column); ok && st.Styles[i] == (parse.PartStyle{}) && (t.Derived != nil || !ignoresCase(t, column.Name)) {
			columns = append(columns, column.Name)
		}
	}
	if len(columns) == len(st.Parts) && st.Where == nil && st.Method == "" && len(st.Include)+len(s.storageOptions(st)) == 0 {
		if all, err := ddl.Edit(c).CreateIndex(t, name, columns, s.Now).Result(); err == nil || !s.Translated {
			return all, err
		}
	}
	k := new(catalog.Key)
	if err := s.resolveParts(t, k, st); err != nil {
		return nil, err
	}
	return ddl.Edit(c).DeclareIndex(t, name, k, s.Writer.Has(feature.Safeguards), s.Now).Result()
}

// storageOptions returns the storage parameters that the catalog records for PostgreSQL's tools.
func (s *statement) storageOptions(st parse.Key) []string {
	if !s.Translated || !s.Writer.Has(feature.Routines) {
		return nil
	}
	return st.Options
}

// resolveParts gives k the columns, expressions and options of st.
func (s *statement) resolveParts(t *catalog.Table, k *catalog.Key, st parse.Key) (err error) {
	if k.Parts, k.Where, err = write.KeyParts(t, st.Parts, st.Where); err != nil {
		return err
	}
	expressions := []*[]byte{&k.Where}
	for i := range k.Parts {
		expressions = append(expressions, &k.Parts[i].Expr)
	}
	if err := s.adaptCasts(t.Schema().Fields(), expressions...); err != nil {
		return err
	}
	for i, style := range st.Styles {
		k.Parts[i].Class, k.Parts[i].Desc, k.Parts[i].NullsFirst = style.Class, style.Desc, style.NullsFirst
	}
	k.Method = st.Method
	if slices.ContainsFunc(st.Sources, func(given *expr.Source) bool { return s.source(given) != nil }) {
		k.Sources = st.Sources
	}
	k.Options = s.storageOptions(st)
	k.Include, err = columnIDs(t, st.Include)
	return err
}

// DropIndex runs DROP INDEX.
func (e *Engine) DropIndex(ctx context.Context, of call.Statement, once write.Once, st parse.DropIndex) (result.Summary, error) {
	s := e.begin(of, once)
	// A unique index needs the exclusive lock, because the ON CONFLICT of an open transaction may use it.
	if _, ix := s.Catalog(s.Materializer).Index(s.NamespaceOf(st.Index), st.Index.Name); ix != nil && st.Concurrently {
		ctx = s.admitWriters(ctx)
	}
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) { return s.dropIndex(c, st) })
}

func (s *statement) dropIndex(c *catalog.Catalog, st parse.DropIndex) ([]mutation.Mutation, error) {
	namespace := s.NamespaceOf(st.Index)
	t, ix := c.Index(namespace, st.Index.Name)
	switch {
	case ix != nil && !ix.Primary && authorize.For(c, s.Caller).Sees(t):
		if err := authorize.For(c, s.Caller).RequireOwner(t.Object()); err != nil {
			return nil, err
		}
		return ddl.Edit(c).DropIndex(t, ix, s.Now).Result()
	case t.KeyNamed(st.Index.Name) != nil && authorize.For(c, s.Caller).Sees(t):
		return s.dropUniqueIndex(c, t, st)
	case st.IfExists:
		return nil, nil
	}
	return nil, s.WithState(problem.New(problem.UnknownTable, "index %q does not exist in schema %q", st.Index.Name, namespace).WithHint("SHOW INDEXES FROM table lists them"), proposal.UndefinedObject)
}
