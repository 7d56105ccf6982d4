package differential

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// catalogObjects has an object of each kind, and names that several kinds share.
var catalogObjects = []string{
	"CREATE SCHEMA other",
	"CREATE ROLE reader",
	"CREATE TYPE mood AS ENUM ('calm', 'angry')",
	"CREATE TYPE pair AS (a int, b text)",
	"CREATE DOMAIN code AS text DEFAULT 'abc' CONSTRAINT short CHECK (length(VALUE) = 3)",
	"CREATE TABLE authors (id bigserial PRIMARY KEY, name text NOT NULL UNIQUE, mood mood DEFAULT 'calm', country code)",
	"CREATE TABLE books (id int PRIMARY KEY, author bigint REFERENCES authors, sequel int REFERENCES books, price int CONSTRAINT short CHECK (price > 0))",
	"CREATE TABLE other.books (id int PRIMARY KEY, original int REFERENCES public.books)",
	"CREATE INDEX cheap ON books (author, abs(price)) WHERE price < 5",
	"CREATE TABLE numbered (n bigint DEFAULT nextval('authors_id_seq'))",
	"CREATE VIEW names AS SELECT name FROM authors",
	"CREATE MATERIALIZED VIEW counts AS SELECT author, count(*) AS n FROM books GROUP BY author",
	"CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$",
	"CREATE TRIGGER touched BEFORE UPDATE ON books FOR EACH ROW EXECUTE FUNCTION touch()",
	"CREATE CONSTRAINT TRIGGER checked AFTER INSERT ON authors FOR EACH ROW EXECUTE FUNCTION touch()",
	"CREATE POLICY own ON other.books USING (id > 0)",
	"GRANT SELECT ON books, names TO reader",
	"COMMENT ON TABLE books IS 'a table'",
	"COMMENT ON COLUMN books.price IS 'a column'",
	"COMMENT ON INDEX cheap IS 'an index'",
	"COMMENT ON CONSTRAINT short ON books IS 'a constraint'",
	"COMMENT ON FUNCTION touch IS 'a function'",
}

// catalogReader reads the relations of package pgcatalog without an executor.
type catalogReader struct {
	*server
	caller  identity.Caller
	printed []string // the relations whose definitions it has printed or analyzed
}

func newCatalogReader(t *testing.T) *catalogReader {
	s := startServer(t)
	kalam := s.connect()
	for _, sql := range catalogObjects {
		kalam.MustExec(sql)
	}
	return &catalogReader{server: s, caller: identity.Root}
}

func (r *catalogReader) open(cache *pgcatalog.Cache) hosted.Source {
	view := &pgcatalog.View{
		Catalog: r.engine.Materializer.Catalog(), Caller: r.caller, Path: []string{"public"}, Computed: func(_, _ string) *duck.Computed { return nil },
	}
	return cache.Open(view, pgcatalog.Server{
		Zone:       time.UTC,
		Position:   func(*catalog.Sequence) (int64, bool, error) { return 1, true, nil },
		Standalone: func(v *catalog.StoredView) (string, error) { return v.Query, nil },
		Locks:      func() ([]lock.Listed, error) { return nil, nil },
		Restate: func(d pgcatalog.Definition) string {
			r.printed = append(r.printed, d.Name)
			return d.SQL
		},
		Grouping: func(string) pgcatalog.Grouping {
			r.printed = append(r.printed, "a view")
			return pgcatalog.Grouping{}
		},
	})
}

// wholeRelations has a projection to all columns for each relation.
var wholeRelations = sync.OnceValue(func() map[string]*hosted.Projection {
	all := map[string]*hosted.Projection{}
	for _, table := range pgcatalog.Tables() {
		places := make([]int, len(table.Hosted().Fields))
		for i := range places {
			places[i] = i
		}
		all[table.Name] = table.Hosted().Project(places)
	}
	return all
})

// text returns rows in an order that does not depend on theirs.
func (r *catalogReader) text(rows [][]datum.Value, err error) string {
	r.must(err)
	lines := make([]string, len(rows))
	for i, row := range rows {
		lines[i] = fmt.Sprintln(row)
	}
	slices.Sort(lines)
	return fmt.Sprint(lines)
}

// A lookup by a key generates only some rows, and must not miss any.
func TestCatalogLookupsEqualScans(t *testing.T) {
	t.Parallel()
	r, lookups := newCatalogReader(t), 0
	whole := r.open(new(pgcatalog.Cache))
	for name, p := range wholeRelations() {
		all, err := whole.Rows(p)
		r.must(err)
		for column, field := range p.Fields {
			byValue := map[datum.Value][][]datum.Value{}
			for _, row := range all {
				if v := row[column]; !v.IsNull() && v.Kind() != field.Type.Kind {
					t.Fatalf("%s.%s of type %s has a value of kind %s", name, field.Name, field.Type, v.Kind())
				} else if !v.IsNull() {
					byValue[v] = append(byValue[v], row)
				}
			}
			const mostPerKey = 5
			if !hosted.CanLookUp(field.Type.Kind) || p.Rows < 1000 || p.RowsPerValue[column] > mostPerKey {
				continue
			}
			var source hosted.Source
			for value, want := range byValue {
				const narrowLookups = 16 // further ones would generate the whole relation
				if lookups++; source == nil || lookups%narrowLookups == 0 {
					source = r.open(new(pgcatalog.Cache))
				}
				if got, want := r.text(source.Lookup(p, column, value)), r.text(want, nil); got != want {
					t.Errorf("%s with %s = %s\n got %s\nwant %s", name, field.Name, value, got, want)
				}
			}
		}
	}
	if lookups < 1000 {
		t.Errorf("only %d values were looked up", lookups)
	}
}

func TestCatalogLookupConcernsOneTable(t *testing.T) {
	t.Parallel()
	r, cache := newCatalogReader(t), new(pgcatalog.Cache)
	lookUp := func(relation, column string, value datum.Value, want ...string) {
		t.Helper()
		p := wholeRelations()[relation]
		r.printed = nil
		rows, err := r.open(cache).Lookup(p, slices.IndexFunc(p.Fields, func(f datum.Field) bool { return f.Name == column }), value)
		if r.printed = slices.Compact(r.printed); err != nil || len(rows) == 0 || !slices.Equal(r.printed, want) {
			t.Errorf("%s has %d rows with %s = %s, and printed %q, %v", relation, len(rows), column, value, r.printed, err)
		}
	}
	kalam := r.connect()
	kalam.MustExec("CREATE TABLE first (n int DEFAULT abs(1)); CREATE TABLE second (n int DEFAULT abs(2))")
	table, err := r.engine.Materializer.Catalog().Table(catalog.DefaultNamespace, "first")
	r.must(err)
	lookUp("pg_attribute", "attrelid", datum.IntOf(datum.BigInt, int64(pgcatalog.TableOID(table))))
	lookUp("pg_depend", "refobjid", datum.IntOf(datum.BigInt, int64(pgcatalog.TableOID(table))))
	lookUp("information_schema.columns", "table_name", datum.TextOf("first"), "first")
	lookUp("information_schema.columns", "table_name", datum.TextOf("first"))
	kalam.MustExec("ALTER TABLE first ADD m int")
	lookUp("information_schema.columns", "table_name", datum.TextOf("second"), "second")
}

// An inventory takes the unchanged tables from its predecessor.
func TestCatalogCacheFollowsChanges(t *testing.T) {
	t.Parallel()
	r, cache := newCatalogReader(t), new(pgcatalog.Cache)
	kalam := r.connect()
	for _, sql := range []string{
		"SELECT 1",
		"ALTER TABLE authors RENAME TO writers",
		"ALTER TABLE writers RENAME id TO number",
		"ALTER INDEX authors_pkey RENAME TO writers_key",
		"GRANT SELECT ON writers TO reader",
		"ALTER TABLE other.books OWNER TO reader",
		"REVOKE SELECT ON books FROM reader",
		"ALTER TYPE mood RENAME TO temper",
		"COMMENT ON CONSTRAINT short ON books IS 'another comment'",
		"DROP TABLE writers CASCADE",
		"CREATE TYPE writers AS (n int)",
	} {
		kalam.MustExec(sql)
		for _, r.caller = range []identity.Caller{identity.Root, {Name: "reader", Access: identity.Select}} {
			cached, fresh := r.open(cache), r.open(new(pgcatalog.Cache))
			for name, p := range wholeRelations() {
				if name == "pg_proc" || name == "pg_timezone_names" { // they are large, and do not change here
					continue
				}
				if got, want := r.text(cached.Rows(p)), r.text(fresh.Rows(p)); got != want {
					t.Errorf("%s for %s after %s\n got %s\nwant %s", name, r.caller.Name, sql, got, want)
				}
			}
		}
	}
}
