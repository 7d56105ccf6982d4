package pgcatalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/describe/dump"
)

// pg_dump writes a queue as a materialized view with the option type = 'queue', and WITH NO DATA. It must follow
// the rows of the tables, or each of them would become a job. The queue therefore depends on an event trigger,
// which comes after the rows. The trigger is not written, because it belongs to the extension of pgExtension.

// afterRowsOID is that of the event trigger.
const afterRowsOID = 16380

// dumpsAsQueue reports whether t, which may be nil, is a queue that is shown to pg_dump. A dump has no topics.
func (s *snapshot) dumpsAsQueue(t *catalog.Table) bool {
	isTopic := func(from catalog.Source) bool {
		source := s.Catalog.TableByID(from.Table)
		return source != nil && source.Topic != nil
	}
	return s.Dumping && !s.HidesOptions && t != nil && t.IsQueue() && !slices.ContainsFunc(t.Sources(), isTopic)
}

// feedsQueue reports whether t, which may be nil, is a materialized view whose key a dumped queue may need.
func (s *snapshot) feedsQueue(t *catalog.Table) bool {
	return s.Dumping && t != nil && t.IsMaterialized() && slices.ContainsFunc(s.Catalog.DerivedFrom(t), s.dumpsAsQueue)
}

// queueOptions returns the options with which a dump restores a queue, or the key of a view that feeds one.
func (s *snapshot) queueOptions(t *catalog.Table) (all []string) {
	if s.dumpsAsQueue(t) {
		return []string{"type=queue"}
	}
	if !s.feedsQueue(t) {
		return nil
	}
	if key := dump.VisibleKey(t); key != nil {
		all = append(all, dump.KeyOption+"="+strings.Join(key, ", "))
	}
	if t.Derived.Generations()[0].Refresh == catalog.ManualRefresh { // it is the default only without options
		all = append(all, "refresh=manual")
	}
	return all
}

func (s *snapshot) dumpsQueues() bool {
	return slices.ContainsFunc(s.Catalog.DerivedTables(), s.dumpsAsQueue)
}

func pgEventTrigger(s *snapshot, r *rows) {
	if s.dumpsQueues() {
		r.add("oid", afterRowsOID, "evtname", Database, "evtevent", "sql_drop", "evtowner", rootOID, "evtenabled", "D")
	}
}

func (s *snapshot) queueDependencies(r *rows) {
	if !s.dumpsQueues() {
		return
	}
	trigger := address{"pg_event_trigger", afterRowsOID, 0}
	r.depends(trigger, address{"pg_extension", extensionOID, 0}, "e")
	for _, c := range s.classes {
		if c.index != nil || !s.dumpsAsQueue(c.table) && !s.feedsQueue(c.table) {
			continue
		}
		rule := address{"pg_rewrite", ruleOID(c), 0}
		r.depends(rule, trigger, "n")
		for _, k := range s.constraints { // they decide what identifies a row
			reads := func(from catalog.Source) bool { return k.of.table != nil && from.Table == k.of.table.ID }
			if (k.kind == "p" || k.kind == "u") && k.of.query == nil && slices.ContainsFunc(c.table.Sources(), reads) {
				r.depends(rule, address{"pg_constraint", k.oid, 0}, "n")
			}
		}
	}
}
