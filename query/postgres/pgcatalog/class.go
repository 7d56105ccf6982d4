package pgcatalog

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/describe/dump"
)

func pgClass(s *snapshot, r *rows) {
	triggered := s.triggered()
	for _, c := range r.classes(allKinds) {
		heap := c.kind == "r" || c.kind == "m"
		r.add("oid", c.oid, "relname", c.name, "relnamespace", s.schemaOID(c.namespace), "relowner", RoleOID(c.owner), "relkind", c.kind,
			"relam", either(heap, heapOID, c.index.methodOID()), "relfilenode", when(c.kind != "v", c.oid), "reltuples", -1,
			"relhasindex", len(c.indexes) > 0, "relpersistence", s.persistence(c), "relchecks", c.checks,
			"relhasrules", c.query != nil, "relhastriggers", triggered[c.oid], "relispopulated", !s.dumpsAsQueue(c.table), "relreplident", either(heap, "d", "n"),
			"reltype", s.rowTypeOID(c), "relacl", lazy(func() (any, error) { return s.classACL(c), nil }),
			"relnatts", lazyOf(s.lastColumn, c))
		if c.index != nil {
			r.set("reloptions", c.index.declared.Options)
		}
		if c.table != nil {
			r.set("relrowsecurity", s.Catalog.HasRowSecurity(c.table), "relforcerowsecurity", c.table.ForceRowSecurity,
				"reloptions", lazy(func() (any, error) { return append(s.options(c.table), s.zoneOption(c)...), nil }),
				"relreplident", c.table.Tuning.ReplicaIdentity)
		} else if c.query != nil {
			r.set("reloptions", lazy(func() (any, error) { return append(c.query.Options(), s.zoneOption(c)...), nil }))
		}
	}
}

// persistence returns relpersistence. An index and an owned sequence follow their table.
func (s *snapshot) persistence(c *class) string {
	t := c.table
	if c.index != nil {
		t = c.index.of.table
	} else if c.sequence != nil && c.sequence.Table != 0 {
		t = s.Catalog.TableByID(c.sequence.Table)
	}
	if c.namespace == s.Temporary {
		return "t"
	}
	return either(t != nil && t.Tuning.Unlogged, "u", "p")
}

func (s *snapshot) lastColumn(c *class) (last any, _ error) {
	for _, a := range s.columnsOf(c) {
		last = a.Number
	}
	return last, nil
}

// withTriggers returns the relations that would have triggers in PostgreSQL. psql looks for foreign
// keys only on those.
func (in *inventory) withTriggers() map[uint32]bool {
	all := map[uint32]bool{}
	for _, o := range in.source.Objects().OfKind(catalog.TriggerObject) {
		if view := in.byName[[2]string{o.Namespace, o.View}]; view != nil {
			all[view.oid] = true
		} else {
			all[firstUserOID+uint32(o.Table)] = true
		}
	}
	for _, k := range in.constraints {
		if k.kind == "f" {
			all[k.of.oid], all[tableOID(k.target.Table)] = true, true
		}
	}
	return all
}

// options returns the WITH options that differ from their defaults, and the storage parameters.
func (s *snapshot) options(t *catalog.Table) (all []string) {
	all = s.queueOptions(t)
	if s.Dumping && !s.HidesOptions && t.Derived != nil && s.Catalog.HasRowSecurity(t) { // plain views must not show its rows
		all = append(all, dump.RowSecurityOption+"=enabled")
	}
	for _, option := range when(!s.HidesOptions, dump.Options(t)) {
		name, value, _ := strings.Cut(option, " = ")
		if value[0] == '\'' {
			value = sqlquote.Unquote(value)
		}
		if option = name + "=" + value; option != "type=shared" && option != "refresh=manual" && option != "partitions="+strconv.Itoa(s.DefaultPartitions) {
			all = append(all, option)
		}
	}
	return append(all, t.Tuning.Parameters...)
}

// ZoneOption gives a view of any kind its time zone in a dump.
const ZoneOption = "time_zone"

func (s *snapshot) zoneOption(c *class) []string {
	if !s.Dumping || s.HidesOptions || c.query == nil {
		return nil
	}
	zone := s.ViewZone(c.query)
	return when(zone != "", []string{ZoneOption + "=" + zone})
}

func pgTables(s *snapshot, r *rows) {
	triggered := s.triggered()
	for _, c := range r.classes("r") {
		r.add("schemaname", s.Schema(c.namespace), "tablename", c.name, "tableowner", c.owner, "hasindexes", len(c.indexes) > 0, "hasrules", false,
			"hastriggers", triggered[c.oid], "rowsecurity", c.table != nil && s.Catalog.HasRowSecurity(c.table))
	}
}

func standardTables(s *snapshot, r *rows) {
	for _, c := range r.classes("rv") {
		kind := either(c.namespace == s.Temporary, "LOCAL TEMPORARY", either(c.kind == "v", "VIEW", "BASE TABLE"))
		r.add("table", s.standard(c), "table_type", kind, "is_insertable_into", c.table != nil, "is_typed", false)
	}
}

// tableStatistics leaves all counters NULL, because Kalam does not collect them.
func tableStatistics(s *snapshot, r *rows) {
	for _, c := range r.tables() {
		r.add("relid", c.oid, "schemaname", s.Schema(c.namespace), "relname", c.name)
	}
}

func pgViews(s *snapshot, r *rows) {
	for _, c := range r.classes("v") {
		r.add("schemaname", s.Schema(c.namespace), "viewname", c.name, "viewowner", c.owner, "definition", lazyOf(s.viewDefinition, c))
	}
}

func pgMatviews(s *snapshot, r *rows) {
	for _, c := range r.classes("m") {
		r.add("schemaname", s.Schema(c.namespace), "matviewname", c.name, "matviewowner", c.owner, "hasindexes", len(c.indexes) > 0, "ispopulated", true,
			"definition", lazyOf(s.viewDefinition, c))
	}
}

func standardViews(s *snapshot, r *rows) {
	for _, c := range r.classes("v") {
		triggers, err := s.triggersOf(c)
		r.checked(nil, err)
		replaced := triggerdef.Replaced(triggers)
		r.add("table", s.standard(c), "view_definition", lazyOf(s.viewDefinition, c), "check_option", "NONE", "is_updatable", false,
			"is_insertable_into", false, "is_trigger_updatable", replaced&triggerdef.Update != 0,
			"is_trigger_deletable", replaced&triggerdef.Delete != 0, "is_trigger_insertable_into", replaced&triggerdef.Insert != 0)
	}
}

func pgRewrite(_ *snapshot, r *rows) {
	for _, c := range r.classes(allKinds) {
		if c.query != nil {
			r.add("oid", ruleOID(c), "rulename", "_RETURN", "ev_class", c.oid, "ev_type", "1", "ev_enabled", "O", "is_instead", true)
		}
	}
}

func ruleOID(c *class) uint32 { return hashedOID("rule", c.oid) }

func viewTableUsage(s *snapshot, r *rows) {
	for _, c := range r.classes("v") {
		for _, source := range s.sources(c) {
			r.add("view", s.standard(c), "table", s.standard(source))
		}
	}
}

// sources returns the relations that the query of c reads, if the caller may see that query.
func (s *snapshot) sources(c *class) (all []*class) {
	if c.query == nil || !s.showsQuery(c) {
		return nil
	}
	for _, u := range c.query.Uses {
		if source := s.classIn(u.Namespace, u.Name); source != nil && !slices.Contains(all, source) {
			all = append(all, source)
		}
	}
	return all
}
