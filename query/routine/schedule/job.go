// Package schedule runs statements at cron times.
//
// The leader claims each run by inserting its numbered row into catalog.SystemRuns. It then runs the
// command with an idempotency key that identifies the run, so the effects and the proof of them commit
// together, in whichever Raft group. A leader that finds an unfinished run repeats it with the same key.
package schedule

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// Definition is the definition of a catalog.ScheduleObject, whose Detail is the JobID.
type Definition struct {
	JobID    int64  `json:"job_id"`
	Schedule string `json:"schedule"`
	Command  string `json:"command"` // in PostgreSQL's dialect
	Active   bool   `json:"active"`
	Since    int64  `json:"since"` // microseconds; no earlier time is due
	// Copy is the result of CopyOf when the job was activated. It does not run in another copy.
	Copy string `json:"copy,omitempty"`
}

// Job is a schedule with its decoded definition.
type Job struct {
	*catalog.Object
	Definition
}

// Jobs returns the jobs of c, ordered by JobID. Those that the cluster of v has only copied are inactive.
func Jobs(c *catalog.Catalog, v *materializer.View) (all []Job, _ error) {
	here, err := CopyOf(v)
	for _, o := range c.Objects().OfKind(catalog.ScheduleObject) {
		d, err := catalog.DefinitionOf[Definition](o)
		if err != nil {
			return nil, err
		}
		j := Job{o, *d}
		j.Active = j.Active && j.Copy == here
		all = append(all, j)
	}
	slices.SortFunc(all, func(a, b Job) int { return cmp.Compare(a.JobID, b.JobID) })
	return all, err
}

// CopyOf returns catalog.CopyProperty, or "" if the cluster does not descend from a copy.
func CopyOf(v *materializer.View) (string, error) {
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemCluster), 0, storage.Range{}) {
		if err != nil {
			return "", err
		}
		if r.Row.Column(0).Str() == catalog.CopyProperty {
			return strings.Clone(r.Row.Column(1).Str()), nil
		}
	}
	return "", nil
}
