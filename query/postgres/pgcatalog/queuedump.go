package pgcatalog

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
)

// pg_dump writes a queue as a materialized view with the option type = 'queue', and WITH NO DATA. It must follow
// the rows of the tables, or each of them would become a job. The queue therefore depends on an event trigger,
// which comes after the rows. The trigger is not written, because it belongs to the extension of pgExtension.

// afterRowsOID is that of the event trigger.
const afterRowsOID = 16380

// dumpsAsQueue reports whether t, which may be nil, is a queue that is shown to pg_dump.
func (s *snapshot) dumpsAsQueue(t *catalog.Table) bool {
	return s.Dumping && !s.HidesOptions && t != nil && t.IsQueue()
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
		if c.index == nil && s.dumpsAsQueue(c.table) {
			r.depends(address{"pg_rewrite", ruleOID(c), 0}, trigger, "n")
		}
	}
}
