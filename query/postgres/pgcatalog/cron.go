package pgcatalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

const cronExtension, cronSchema, cronJobs = "pg_cron", "cron", "job"

// IsCronJobs reports whether r is cron.job.
func (r *Relation) IsCronJobs() bool {
	return r.Namespace == cronSchema && r.Name == cronJobs && r.Query != ""
}

// dumpedCron presents the schedules to pg_dump as pg_cron does: as a configuration table of the extension,
// whose rows are dumped without its definition.
type dumpedCron struct {
	extension *catalog.Object // even if it is not installed
	jobs      *class
}

// loadCron returns nil unless the extension is installed or a dump has schedules.
func (l loader) loadCron() *dumpedCron {
	visible := func(o *catalog.Object) bool {
		return l.Caller.Admin || l.Caller.AllRows && l.ReadsAll() || o.Owner == l.Caller.Name
	}
	dumped := l.Dumping && slices.ContainsFunc(l.Catalog.Objects().OfKind(catalog.ScheduleObject), visible)
	if !dumped && l.Installed(cronExtension) == nil || l.classIn(cronSchema, cronJobs) != nil {
		return nil
	}
	columns := slices.DeleteFunc(l.columns(catalog.SystemNamespace, cronTables[cronJobs]), func(c Column) bool {
		return l.Dumping && (c.Name == "nodename" || c.Name == "nodeport") // they are NULL, which pg_cron rejects
	})
	for i := range columns {
		columns[i].Number = int16(i + 1)
	}
	if !slices.Contains(l.namespaces, cronSchema) {
		l.namespaces = append(l.namespaces, cronSchema)
	}
	return &dumpedCron{
		extension: cmp.Or(l.Installed(cronExtension), &catalog.Object{ID: hashedOID(cronExtension), Owner: rights.Root}),
		jobs:      l.addClass(&class{oid: hashedOID(cronSchema, cronJobs), namespace: cronSchema, name: cronJobs, kind: "r", builtin: &declaration{columns: columns}}),
	}
}

// dependencies adds the members of the extension to pg_depend. d may be nil.
func (d *dumpedCron) dependencies(s *snapshot, r *rows) {
	if d == nil {
		return
	}
	extension := address{"pg_extension", d.extension.ID, 0}
	r.depends(d.jobs.address(0), extension, "e")
	if !s.Catalog.HasNamespace(cronSchema) || !s.knows(cronSchema) {
		r.depends(address{"pg_namespace", s.schemaOID(cronSchema), 0}, extension, "e")
	}
}
