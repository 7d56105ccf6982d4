package manifest

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Job has the columns of system.jobs that determine a job's table and who may manage it.
type Job struct {
	Kind, Namespace, Name, Location string

	Created int64 // microseconds; 0 if unknown
}

// ReadJob reads a row of system.jobs.
func ReadJob(c *catalog.Catalog, column func(int) datum.Value) Job {
	schema := c.TableByID(catalog.SystemJobs).Schema()
	var j Job
	texts := map[string]*string{"kind": &j.Kind, "namespace": &j.Namespace, "table": &j.Name, "location": &j.Location}
	for i, field := range schema.Columns {
		switch v := column(i); {
		case v.IsNull():
		case field.Name == "created":
			j.Created = v.Int()
		case texts[field.Name] != nil:
			*texts[field.Name] = v.Str()
		}
	}
	return j
}

// Table returns the job's table, or nil if it was dropped. A job without a location, such as that of
// an older release, belongs to the table that had its name when it was created.
func (j Job) Table(c *catalog.Catalog) *catalog.Table {
	if j.Location != "" {
		id, _ := ParsePath(j.Location + "/0") // a TableFolder has no flush number
		return c.TableByID(id)
	}
	return c.Topics().TableNamedAt(j.Namespace, j.Name, cmp.Or(j.Created, math.MaxInt64))
}

// MayBeManagedBy reports whether a caller could have started the job. The privileges on a table are
// dropped with it, so the jobs of a dropped table belong to the owner of its schema.
func (j Job) MayBeManagedBy(c *catalog.Catalog, caller identity.Caller) bool {
	needs := identity.Flush
	if j.Kind == "purge" {
		needs = identity.Own
	}
	if t := j.Table(c); t != nil {
		return authorize.For(c, caller).Require(needs, t) == nil
	}
	schema := rights.Object{Schema: j.Namespace}
	return authorize.For(c, caller).RequireOwner(schema) == nil && slices.ContainsFunc(c.Rights().GrantsOn(schema), func(g *rights.Grant) bool {
		return g.Access&identity.Own != 0 && g.Created <= j.Created // a newer owner may have only reused the name
	})
}

// Concerning marks the error of a purge as one about a table. Unlike its name, the ID cannot change.
func Concerning(text string, id log.TableID) string { return fmt.Sprintf("%s (table ID %d)", text, id) }

// concernedID matches the ID in the mark of Concerning, or in a TableFolder.
var concernedID = regexp.MustCompile(`(?:\(table ID |` + DataFolder + `/\w*\.\w*-)(\d+)`)

// ErrorFor returns the error of the job as a caller who manages it may read it. A purge also works on
// the views and files of other users.
func (j Job) ErrorFor(c *catalog.Catalog, caller identity.Caller, text string) string {
	if j.Kind != "purge" {
		return text
	}
	for _, match := range concernedID.FindAllStringSubmatch(text, -1) {
		id, _ := strconv.ParseUint(match[1], 10, 32)
		if t := c.TableByID(log.TableID(id)); t == nil || !authorize.For(c, caller).Sees(t) {
			return "waiting for a table, view or queue that you cannot see; an administrator can read the reason"
		}
	}
	return text
}
