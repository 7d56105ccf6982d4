package pgcatalog

import (
	"cmp"
	"maps"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// templates has the functions that do not depend on the session. Most concern objects that Kalam lacks.
var templates = sync.OnceValue(func() map[string][]pgfunc.Signature {
	const null, yes = "CAST(NULL AS TEXT)", "(CASE WHEN $1 IS NOT NULL THEN true END)"
	all := map[string][]pgfunc.Signature{}
	for declaration, template := range map[string]string{
		"version() text":                            literal("PostgreSQL 15.0 on " + runtime.GOARCH + "-" + runtime.GOOS + ", compiled by Kalam, 64-bit"),
		"current_database() name":                   literal(Database),
		"current_catalog() name":                    literal(Database),
		"getdatabaseencoding() name":                "'UTF8'",
		"pg_encoding_to_char(int4) name":            "(CASE WHEN $1 = 6 THEN 'UTF8' WHEN $1 <> 6 THEN '' END)",
		"pg_char_to_encoding(name) int4":            "(CASE upper($1) IN ('UTF8', 'UTF-8') WHEN true THEN 6 WHEN false THEN -1 END)",
		"pg_is_in_recovery() bool":                  "false",
		"pg_is_other_temp_schema(oid) bool":         "($1 < 0)",
		"pg_relation_is_publishable(regclass) bool": "($1 < 0)",
		"pg_tablespace_location(oid) text":          "''",
		"pg_stat_get_numscans(oid) int8":            "CAST(NULL AS BIGINT)",
		"pg_stat_get_live_tuples(oid) int8":         "CAST(NULL AS BIGINT)",
		"shobj_description(oid, name) text":         null,
		"pg_get_partkeydef(oid) text":               null,
		"pg_get_partition_constraintdef(oid) text":  null,
		"pg_get_ruledef(oid, bool?) text":           null,
		"pg_get_statisticsobjdef(oid) text":         null,
		"pg_get_statisticsobjdef_columns(oid) text": null,
	} {
		name, _, _ := strings.Cut(declaration, "(")
		all[name] = []pgfunc.Signature{{Declaration: declaration, Template: template}}
	}
	for kind := range strings.FieldsSeq("collation conversion opclass operator opfamily statistics_obj ts_config ts_dict ts_parser ts_template") {
		name := "pg_" + kind + "_is_visible"
		all[name] = []pgfunc.Signature{{Declaration: name + "(oid) bool", Template: yes}}
	}
	return all
})

// addOnClass declares a function of a relation, which is NULL for an unknown OID.
func (l library) addOnClass(declaration string, eval func(*snapshot, *class, arguments) (any, error)) {
	l.add(declaration, func(s *snapshot, a arguments) (any, error) {
		c, err := s.classArgument(a)
		if c == nil {
			return nil, err
		}
		return eval(s, c, a)
	})
}

func (l library) addDefinitions() {
	for _, parameters := range []string{"oid, bool?", "oid, int4", "text, bool?"} {
		l.addOnClass("pg_get_viewdef("+parameters+") text", func(s *snapshot, c *class, _ arguments) (any, error) { return s.viewDefinition(c) })
	}
	l.addOnClass("pg_get_indexdef(oid, int4?, bool?) text", func(s *snapshot, c *class, a arguments) (any, error) {
		if c.index == nil {
			return nil, nil
		}
		return s.indexDefinition(c, int(number(a.text(1))), a.isTrue(2)), nil
	})
	l.addTotal("pg_get_constraintdef(oid, bool?) text", func(s *snapshot, a arguments) any {
		if k, ok := s.objects[a.oid(0)].(domainCheck); ok {
			return "CHECK (" + s.domainCondition(k.of, k.DomainExpression, a.isTrue(1)) + ")" + when(k.NotValid, " NOT VALID")
		}
		if k, ok := s.objects[a.oid(0)].(*constraint); ok {
			return s.constraintDefinition(k, a.isTrue(1))
		}
		if g := s.trigger(a.oid(0) - 1); g != nil && g.Constraint {
			return "TRIGGER" + when(g.Deferrable, " DEFERRABLE") + when(g.Deferred, " INITIALLY DEFERRED")
		}
		return nil
	})
	l.add("oidvectortypes(oidvector) text", oidVectorTypes)
	l.addTotal("pg_get_triggerdef(oid, bool?) text", triggerDefinition)
	l.add("pg_get_expr(pg_node_tree, oid, bool?) text", printNodeTree)
	l.addTotal("format_type(oid, int4) text", func(s *snapshot, a arguments) any {
		format := either(a.text(1) == "", s.FormatType, s.CastType)
		return either(a.oid(0) == 0, "-", cmp.Or(format(s.typeOf(a.oid(0)), int32(number(cmp.Or(a.text(1), "-1")))), pseudoTypeName(a.oid(0)), "???"))
	})
	l.addTotal("obj_description(oid, name?) text", func(s *snapshot, a arguments) any {
		text, table := s.description(a.oid(0), 0)
		return when[any](text != "" && (len(a) == 1 || a.text(1) == table), text)
	})
	l.addTotal("col_description(oid, int4) text", func(s *snapshot, a arguments) any {
		text, table := s.description(a.oid(0), int16(number(a.text(1))))
		return when[any](text != "" && table == "pg_class", text)
	})
}

func (l library) addLookups() {
	l.addTotal("current_schema() name", func(s *snapshot, _ arguments) any {
		first := append(s.explicitPath(), "")[0]
		return when[any](first != "", s.Schema(first))
	})
	l.addTotal("current_schemas(bool) _name", func(s *snapshot, a arguments) any {
		return each(either(a.isTrue(0), s.path, s.explicitPath()), s.Schema)
	})
	l.addTotal("pg_postmaster_start_time() timestamptz", func(s *snapshot, _ arguments) any { return datum.IntOf(datum.TimestampTZ, s.Started).String() })
	l.addTotal("pg_my_temp_schema() oid", func(s *snapshot, _ arguments) any { return when(s.knows(s.Temporary), s.schemaOID(s.Temporary)) })
	l.addTotal("pg_get_userbyid(oid) name", func(s *snapshot, a arguments) any {
		return cmp.Or(s.knownRoles()[a.oid(0)], "unknown (OID="+a.text(0)+")")
	})
	l.addTotal("pg_type_is_visible(oid) bool", func(s *snapshot, a arguments) any {
		t := s.typeOf(a.oid(0))
		return when[any](t.OID != 0, s.isTypeVisible(t))
	})
	l.addOnClass("pg_table_is_visible(oid) bool", func(s *snapshot, c *class, _ arguments) (any, error) { return s.find("", c.name) == c, nil })
	l.addOnClass("row_security_active(regclass) bool", func(s *snapshot, c *class, _ arguments) (any, error) {
		return c.table != nil && authorize.For(s.Catalog, s.Caller).HasPoliciesFor(c.table), nil
	})
	l.add("pg_relation_is_updatable(regclass, bool) int4", func(s *snapshot, a arguments) (any, error) { return s.writeEvents(a, a.isTrue(1)) })
	l.add("pg_column_is_updatable(regclass, int2, bool) bool", func(s *snapshot, a arguments) (any, error) {
		events, err := s.writeEvents(a, a.isTrue(2))
		return number(a.text(1)) > 0 && events|insertEvent == allEvents, err
	})
	l.addOnClass("pg_sequence_last_value(regclass) int8", func(s *snapshot, c *class, _ arguments) (any, error) { return s.lastValue(c) })
	l.add("pg_sequence_state(text, text, text) text", sequenceState)
	l.add("pg_get_serial_sequence(text, text) text", serialSequence)
	l.add("parse_ident(text) _text", parseIdent)
	l.add("acldefault(char, oid) _aclitem", aclDefault)
	l.add("aclexplode(_aclitem) grantor grantee:oid privilege_type:text is_grantable:bool", aclExplode)
	l.addTotal("pg_partition_ancestors(regclass) relid:regclass", func(*snapshot, arguments) any { return nil })
	l.addTotal("pg_options_to_table(_text) option_name option_value:text", func(_ *snapshot, a arguments) any {
		return each(a.list(0), func(option string) []any {
			name, value, found := strings.Cut(option, "=")
			return []any{name, when[any](found, value)}
		})
	})
	l.addTotal("pg_get_keywords() word:text catcode:char", func(*snapshot, arguments) any {
		return each(slices.Sorted(maps.Keys(keywords())), func(word string) []any { return []any{word, string(" UCTR"[keywords()[word]])} })
	})
}

// The bits of pg_relation_is_updatable.
const (
	updateEvent = 4 << iota
	insertEvent
	deleteEvent
	allEvents = updateEvent | insertEvent | deleteEvent
)

// writeEvents returns the kinds of writes that the relation in the first argument accepts.
func (s *snapshot) writeEvents(a arguments, withTriggers bool) (int, error) {
	c, err := s.classArgument(a)
	switch {
	case c == nil:
		return 0, err
	case c.kind == "r" && c.table != nil:
		return either(c.table.Kind == catalog.Stream || c.table.Kind == catalog.Events, insertEvent, allEvents), nil
	case c.kind != "v" || !withTriggers:
		return 0, nil
	}
	triggers, err := s.triggersOf(c)
	replaced := triggerdef.Replaced(triggers)
	return when(replaced&triggerdef.Update != 0, updateEvent) | when(replaced&triggerdef.Insert != 0, insertEvent) |
		when(replaced&triggerdef.Delete != 0, deleteEvent), err
}

func (l library) addSizes() {
	for _, name := range []string{"pg_relation_size", "pg_table_size", "pg_total_relation_size"} {
		l.addOnClass(name+"(regclass) int8", func(s *snapshot, c *class, _ arguments) (any, error) { return s.size(c) })
	}
	l.addOnClass("pg_indexes_size(regclass) int8", func(*snapshot, *class, arguments) (any, error) { return 0, nil })
	l.add("pg_database_size(name) int8", databaseSize)
	l.add("pg_database_size(oid) int8", databaseSize)
	l.addTotal("pg_size_pretty(int8) text", prettySize)
	l.addTotal("pg_size_pretty(numeric) text", prettySize)
}

// size returns nil if the table has rows that the caller may not read.
func (s *snapshot) size(c *class) (any, error) {
	switch {
	case c.table == nil || c.table.IsNew():
		return 0, nil
	case !s.allows(s.Caller, identity.Select, c) || !authorize.For(s.Catalog, s.Caller).ShowsAllRows(c.table):
		return nil, nil
	}
	return s.Size(c.table)
}

func databaseSize(s *snapshot, a arguments) (any, error) {
	if known, err := isDatabase(a); !known {
		return nil, err
	}
	var sum int64
	for _, c := range s.tables() {
		size, err := s.size(c)
		if err != nil {
			return nil, err
		}
		bytes, _ := size.(int64)
		sum += bytes
	}
	return sum, nil
}

// prettySize uses the first unit in which the size is below 10240.
func prettySize(_ *snapshot, a arguments) any {
	size, _ := strconv.ParseFloat(a.text(0), 64) // it is a number
	shown, units := size, []string{"bytes", "kB", "MB", "GB", "TB", "PB"}
	for ; math.Abs(shown) >= 10240 && len(units) > 1; units = units[1:] {
		size /= 1024
		shown = math.Round(size)
	}
	return strconv.FormatFloat(shown, 'f', -1, 64) + " " + units[0]
}
