package parse

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
)

// CreateIndex is CREATE INDEX [IF NOT EXISTS] [Name] ON Table (Columns).
type CreateIndex struct {
	Name        string // empty if it was not given
	IfNotExists bool
	Table       TableName
	Key         Key // the parts and the condition
}

// DropIndex is DROP INDEX [IF EXISTS] Index.
type DropIndex struct {
	Index    TableName
	IfExists bool
	Cascade  bool

	Concurrently bool
}

// PartStyle is what follows a column or an expression in CREATE INDEX.
type PartStyle struct {
	Class            string
	Desc, NullsFirst bool
}

func (CreateIndex) statement() {}
func (DropIndex) statement()   {}

// createIndex translates CREATE INDEX. A unique index becomes the ALTER TABLE that adds its key.
func (t ddlTranslator) createIndex(s *pg.IndexStmt) (Statement, error) {
	table, err := t.tableName(s.Relation)
	if err = cmp.Or(err, checkIndexMethod(s), checkIndexOptions(s.Options)); err != nil {
		return nil, err
	}
	k := Key{Name: s.Idxname, IsIndex: true, NullsEqual: s.NullsNotDistinct, Method: strings.TrimPrefix(s.AccessMethod, "btree")}
	for _, n := range s.IndexParams {
		e := n.GetIndexElem()
		if err := checkClassOptions(e); err != nil {
			return nil, err
		}
		desc := e.Ordering == pg.SortByDir_SORTBY_DESC
		first := e.NullsOrdering == pg.SortByNulls_SORTBY_NULLS_FIRST || desc && e.NullsOrdering != pg.SortByNulls_SORTBY_NULLS_LAST
		k.Styles = append(k.Styles, PartStyle{Class: operatorClass(e), Desc: desc, NullsFirst: first})
	}
	for _, n := range s.IndexIncludingParams {
		k.Include = append(k.Include, n.GetIndexElem().Name)
	}
	for _, n := range s.Options {
		o := option(n.GetDefElem())
		k.Options = append(k.Options, o.Name+"="+o.Value)
	}
	k.Sources, k.Written = takeIndexSources(s)
	if k.Parts, k.Where, err = t.indexElements(s.IndexParams, s.WhereClause); s.Unique {
		return AlterTable{Table: table, Actions: []Alteration{{Kind: AddKey, Keys: []Key{k}, Lenient: s.IfNotExists}}, CreatesIndex: true}, err
	}
	return CreateIndex{Name: s.Idxname, IfNotExists: s.IfNotExists, Table: table, Key: k}, err
}

func checkIndexMethod(s *pg.IndexStmt) error {
	if !slices.Contains([]string{"btree", "hash", "gin", "gist", "spgist", "brin"}, s.AccessMethod) {
		return problem.New(problem.Unsupported, "index method %q is not supported", s.AccessMethod).At(1)
	}
	if s.Unique && s.AccessMethod != "btree" {
		return problem.New(problem.Unsupported, "a unique index must use btree").At(1)
	}
	return nil
}

// builtinClass matches the operator classes of PostgreSQL whose equality is that of their type.
var builtinClass = regexp.MustCompile(`^((text|varchar|bpchar)(_pattern)?|jsonb(_path)?|int[248]|float[48]|numeric|bool|bytea|date|time|timestamp(tz)?|interval|uuid|enum|array|inet|range|tsvector|tsquery|gin_trgm|gist_trgm)(_minmax)?_ops$`)

func operatorClass(e *pg.IndexElem) string {
	name := strings.Join(names(e.Opclass), ".")
	return name[strings.LastIndexByte(name, '.')+1:]
}

// checkClassOptions accepts only siglen, which tunes PostgreSQL's gist indexes.
func checkClassOptions(e *pg.IndexElem) error {
	const longest = 2024
	for i, n := range e.Opclassopts {
		o := n.GetDefElem()
		length, _ := strconv.Atoi(cmp.Or(o.Arg.GetString_().GetSval(), strconv.Itoa(int(o.Arg.GetInteger().GetIval()))))
		if i > 0 || o.Defname != "siglen" || length < 1 || length > longest {
			return problem.New(problem.InvalidDefinition, "invalid option %q of an operator class", o.Defname).WithState("22023")
		}
	}
	return nil
}

// IsStorageParameter reports whether an option only tunes PostgreSQL's storage. Kalam ignores those.
func IsStorageParameter(name string) bool {
	name = strings.TrimPrefix(name, "toast.")
	return strings.HasPrefix(name, "autovacuum_") || slices.Contains([]string{
		"fillfactor", "toast_tuple_target", "parallel_workers", "vacuum_index_cleanup", "vacuum_truncate", "log_autovacuum_min_duration",
		"deduplicate_items", "buffering", "fastupdate", "gin_pending_list_limit", "pages_per_range", "autosummarize",
	}, name)
}

func checkIndexOptions(options []*pg.Node) error {
	for _, n := range options {
		if name := option(n.GetDefElem()).Name; !IsStorageParameter(name) {
			return problem.New(problem.InvalidDefinition, "unknown index option %q", name).WithState("22023")
		}
	}
	return nil
}

func dropIndex(s *pg.DropStmt) (Statement, error) {
	path := names(s.Objects[0].GetList().GetItems())
	if len(path) > 2 {
		return nil, problem.New(problem.Unsupported, "the name of an index has at most two parts").At(1)
	}
	name := TableName{Name: path[len(path)-1]}
	if len(path) == 2 {
		name.Namespace = path[0]
	}
	return DropIndex{Index: name, IfExists: s.MissingOk, Cascade: s.Behavior == pg.DropBehavior_DROP_CASCADE, Concurrently: s.Concurrent}, nil
}
