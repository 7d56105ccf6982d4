package duck

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// heldType returns the type in which tails and batches hold a column. Views cast it to its own.
func heldType(t datum.Type) datum.Type {
	if t.IsRich() {
		return t.WithEnum(nil)
	}
	return t
}

// heldColumns returns a select list of columns that have their heldType in the source.
func heldColumns(t *catalog.Table, names []string) string {
	rich := map[string]datum.Type{}
	for _, c := range t.Schema().Columns {
		if c.Type.IsRich() {
			rich[c.Name] = c.Type
		}
	}
	items := make([]string, len(names))
	for i, name := range names {
		items[i] = sqlquote.Ident(name)
		if to, ok := rich[name]; ok {
			items[i] = "CAST(" + items[i] + " AS " + to.InDuckDB() + ") AS " + items[i]
		}
	}
	return strings.Join(items, ", ")
}

// literalType is the type of a parameter that accepts a string literal, but no other text.
var literalType = datum.Type{}

// queryType returns the type that queries see, which the caller must destroy.
func queryType(t datum.Type) capi.LogicalType {
	if t.Kind == datum.Interval {
		return capi.CreateLogicalType(capi.TypeInterval)
	}
	if t == literalType {
		return aliased(capi.TypeVarchar, "LITERAL")
	}
	if t.Kind != datum.JSONB {
		return columnType(t)
	}
	return aliased(capi.TypeBit, "JSONB")
}

func aliased(t capi.Type, alias string) capi.LogicalType {
	logical := capi.CreateLogicalType(t)
	capi.LogicalTypeSetAlias(logical, alias)
	return logical
}

func registerType(c *Conn, t capi.LogicalType) error {
	defer capi.DestroyLogicalType(&t)
	if capi.RegisterLogicalType(c.conn, t, capi.CreateTypeInfo{}) == capi.StateError {
		return errors.New("register type " + capi.LogicalTypeGetAlias(t))
	}
	return nil
}

// enumTypes is the set of enums that a database has.
type enumTypes struct {
	mu    sync.Mutex
	names map[string]bool
}

// registerEnums adds the enums of a read to the database of c. It must precede the read's transaction.
func (r *Read) registerEnums(c *Conn) (err error) {
	for _, e := range r.Enums {
		err = errors.Join(err, c.db.enums.add(c, e))
	}
	for _, t := range r.Tables {
		for _, e := range t.Enums() {
			err = errors.Join(err, c.db.enums.add(c, e))
		}
	}
	return err
}

// add registers an enum with an alias. DuckDB would compare one without an alias as text.
func (s *enumTypes) add(c *Conn, e *datum.Enum) error {
	name := e.DuckName()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names[name] {
		return nil
	}
	t := capi.CreateEnumType(e.Labels)
	if t.Ptr == nil {
		return fmt.Errorf("create type %s", e)
	}
	capi.LogicalTypeSetAlias(t, name)
	err := registerType(c, t)
	s.names[name] = err == nil
	return err
}

// WithEnumNames replaces DuckDB's names of enums in a text by their own.
func WithEnumNames(text string) string { return vector.WithEnumNames(text) }

// The costs of implicit casts are so high that a call without a JSONB keeps its overload.
const (
	literalToJSONB = 60
	betweenJSONs   = 300
)

// registerRichTypes adds JSONB with its casts and functions, and replaces the cast to INTERVAL.
func registerRichTypes(c *Conn) error {
	return c.transact(func() error {
		if err := registerType(c, queryType(datum.Type{Kind: datum.JSONB})); err != nil {
			return err
		}
		registerRichCasts(c)
		return registerCallbacks(c)
	})
}

func registerRichCasts(c *Conn) {
	of := func(k datum.Kind) capi.LogicalType { return queryType(datum.Type{Kind: k}) }
	both := func(t datum.Type, toJSONB, fromJSONB int) {
		addCast(c, queryType(t), of(datum.JSONB), toJSONB)
		addCast(c, of(datum.JSONB), queryType(t), fromJSONB)
	}
	addCast(c, of(datum.Text), of(datum.Interval), -1)
	addCast(c, capi.CreateLogicalType(capi.TypeStringLiteral), of(datum.JSONB), literalToJSONB)
	addCast(c, capi.CreateLogicalType(capi.TypeSQLNull), of(datum.JSONB), betweenJSONs)
	addCast(c, capi.CreateLogicalType(capi.TypeStringLiteral), queryType(literalType), 1)
	addCast(c, capi.CreateLogicalType(capi.TypeHugeInt), of(datum.JSONB), -1)
	both(datum.Type{Kind: datum.JSON}, betweenJSONs, betweenJSONs)
	both(datum.Type{Kind: datum.Text}, -1, betweenJSONs+1)
	for k := range vector.Types {
		if t := (datum.Type{Kind: k}); t.Valid() && !k.IsJSON() && k != datum.Text {
			both(t, -1, -1)
		}
	}
	// A cast from one DECIMAL or list type would hide DuckDB's own cast from all such types to JSON.
	for t := (datum.Type{Kind: datum.Decimal, Precision: 1}); t.Valid(); t.Precision, t.Scale = t.Precision+1, 0 {
		for ; t.Valid(); t.Scale++ {
			addCast(c, of(datum.JSONB), queryType(t), -1)
		}
	}
}

func registerCallbacks(c *Conn) (err error) {
	add := func(name, implementation string, parameters ...datum.Type) {
		err = errors.Join(err, addFunction(c, name, implementation, parameters...))
	}
	for _, f := range callbacks() {
		add(f.name, f.name, f.parameters...)
	}
	for _, op := range builtin.JSONBOperators() {
		add(op.StandIn, op.Function)
	}
	jsonb, json, text := datum.Type{Kind: datum.JSONB}, datum.Type{Kind: datum.JSON}, datum.Type{Kind: datum.Text}
	for _, key := range []datum.Type{text, {Kind: datum.BigInt}} {
		add("json_extract", "jsonb_get", jsonb, key)
		add("array_extract", "jsonb_get", jsonb, key)
		add("->>", "jsonb_get_text", jsonb, key)
		add("-", "jsonb_delete", jsonb, key)
	}
	add("-", "jsonb_delete", jsonb, datum.Type{Kind: datum.List, Elem: &text})
	add("||", "jsonb_concat", jsonb, jsonb)
	add("||", "jsonb_concat", jsonb, json)
	add("||", "jsonb_concat", json, jsonb)
	add("||", "jsonb_concat", jsonb, literalType)
	add("||", "jsonb_concat", literalType, jsonb)
	add("@>", "jsonb_contains", jsonb, jsonb)
	add("list_has_all", "jsonb_contains", jsonb, jsonb)
	add("<@", "jsonb_contained", jsonb, jsonb)
	return err
}

// richMacros has the functions of JSONB that return rows, and those that parse.RichEdits inserts.
const richMacros = `
CREATE MACRO kalam_json(x) AS replace_type(x, NULL::JSONB, NULL::JSON);
CREATE MACRO kalam_jsonb(x) AS replace_type(x, NULL::JSON, NULL::JSONB);
CREATE MACRO kalam_label(x, model) AS cast_to_type(x, model);
CREATE MACRO kalam_text_label(x, model) AS replace_type(x, NULL::VARCHAR, model);
CREATE MACRO kalam_unpadded(x VARCHAR) AS rtrim(x, ' '), (x) AS x;
CREATE MACRO kalam_least(l) AS list_min(l);
CREATE MACRO kalam_greatest(l) AS list_max(l);
CREATE MACRO kalam_members(j, kind) AS unnest(string_split(kalam_jsonb_lines(j, kind), chr(10)))::JSONB;
CREATE MACRO jsonb_array_elements(j) AS kalam_members(j, 'array');
CREATE MACRO jsonb_array_elements_text(j) AS jsonb_get_path_text(kalam_members(j, 'array'), '{}');
CREATE MACRO jsonb_object_keys(j) AS kalam_members(j, 'object')->>0;
CREATE MACRO jsonb_array_elements(j) AS TABLE SELECT jsonb_array_elements(j) AS value;
CREATE MACRO jsonb_array_elements_text(j) AS TABLE SELECT jsonb_array_elements_text(j) AS value;
CREATE MACRO jsonb_object_keys(j) AS TABLE SELECT jsonb_object_keys(j) AS jsonb_object_keys;
CREATE MACRO jsonb_each(j) AS TABLE SELECT m->>0 AS key, m->1 AS value FROM (SELECT kalam_members(j, 'object')) kalam_each(m);
CREATE MACRO jsonb_each_text(j) AS TABLE SELECT m->>0 AS key, m->>1 AS value FROM (SELECT kalam_members(j, 'object')) kalam_each(m)`
