package schedule

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// The values of Run.Status.
const (
	running   = "running"
	succeeded = "succeeded"
	failed    = "failed"
)

// These bound the history.
const (
	runsPerJob     = 100
	maxTextRunes   = 500  // of a command or a message
	maxOrphans     = 1000 // the runs of all dropped jobs
	orphanLifetime = 7 * 24 * time.Hour
)

// Run is a row of catalog.SystemRuns. Times are in microseconds.
type Run struct {
	JobID    int64      `json:"job_id"`
	Number   int64      `json:"number"`   // among the runs of the job
	Revision uint64     `json:"revision"` // of the job
	Owner    string     `json:"owner"`
	Command  string     `json:"command"`
	Node     log.NodeID `json:"node"`
	Attempts int        `json:"attempts"`
	Status   string     `json:"status"`
	Message  string     `json:"message,omitempty"`
	Start    int64      `json:"start"` // also identifies the run among those of all jobs
	End      int64      `json:"end,omitempty"`

	version log.Offset // of the row
}

// Runs yields the runs by descending job and number.
func Runs(v *materializer.View) iter.Seq2[Run, error] { return runsBefore(v, nil) }

func runsBefore(v *materializer.View, key []byte) iter.Seq2[Run, error] {
	return func(yield func(Run, error) bool) {
		for stored, err := range v.Scan(v.Catalog().TableByID(catalog.SystemRuns), 0, storage.Range{End: key, Reverse: true}) {
			r := Run{version: stored.Version}
			if err == nil {
				err = json.Unmarshal([]byte(stored.Row.Column(2).Str()), &r)
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// LastRun returns the latest run of the last job up to an ID that has any, or the zero Run.
func LastRun(v *materializer.View, job int64) (last Run, _ error) {
	end, err := Run{JobID: job, Number: math.MaxInt64}.removal(v.Catalog())
	if err == nil {
		runsBefore(v, end.Key)(func(r Run, failure error) bool {
			last, err = r, failure
			return false
		})
	}
	return last, err
}

func (r Run) key() []datum.Value {
	return []datum.Value{datum.IntOf(datum.BigInt, r.JobID), datum.IntOf(datum.BigInt, r.Number)}
}

func (r Run) removal(c *catalog.Catalog) (mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemRuns).KeyMutation(mutation.Remove, r.key())
	m.Miss = mutation.Skip
	return m, err
}

// store inserts r, or replaces the version of it that was read. It fails if another node was faster.
func (s *scheduler) store(ctx context.Context, op mutation.Op, r *Run) error {
	r.Command, r.Message = fmt.Sprintf("%.*s", maxTextRunes, r.Command), fmt.Sprintf("%.*s", maxTextRunes, r.Message)
	c := s.Materializer.Catalog()
	encoded, errEncode := json.Marshal(r)
	put, errPut := c.TableByID(catalog.SystemRuns).RowMutation(op, append(r.key(), datum.JSONOf(string(encoded))))
	if op == mutation.Upsert {
		put.Version = int64(r.version)
	}
	oldest, err := Run{JobID: r.JobID, Number: r.Number - runsPerJob}.removal(c)
	if err = cmp.Or(errEncode, errPut, err); err != nil {
		return err
	}
	receipt, err := s.Writer.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{put, oldest}})
	if err == nil {
		r.version = receipt.Applied[0].Offset
	}
	return err
}

// sweep ends the interrupted runs of dropped jobs, and removes some of their old ones.
func (s *scheduler) sweep(ctx context.Context, v *materializer.View, jobs map[int64]Job) error {
	var b mutation.Batch
	orphans, expired := 0, s.Clock.Now().Add(-orphanLifetime).UnixMicro()
	for r, err := range Runs(v) {
		if err != nil {
			return err
		}
		if jobs[r.JobID].Object != nil || s.workers[r.JobID] != nil {
			continue
		}
		if orphans++; (orphans > maxOrphans || r.Start < expired) && len(b.Mutations) < 10*maxOrphans {
			m, _ := r.removal(v.Catalog()) // the key was stored
			b.Mutations = append(b.Mutations, m)
		} else if r.Status == running {
			s.finish(ctx, r, "", errInterrupted)
		}
	}
	if b.Mutations == nil {
		return nil
	}
	_, err := s.Writer.Write(ctx, &b)
	return err
}
