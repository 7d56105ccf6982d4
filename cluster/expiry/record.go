package expiry

import (
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// property is the name of the row in system.cluster; see materializer/FORMAT.md.
const property = "expiry"

// mode is the first word of the row's value.
type mode string

const (
	running  mode = ""         // there is no row
	restored mode = "restored" // the restored node has not started yet
	delayed  mode = "delayed"  // until Delay after the row was written
	paused   mode = "paused"   // until an operator resumes expiry
	resumed  mode = "resumed"  // by an operator
)

// record is the decoded row.
type record struct {
	mode  mode
	since time.Time // the time of the restored data, or of the operator's command

	written int64 // microseconds
	version log.Offset
}

func (r record) isPaused() bool { return r.mode != running && r.mode != resumed }

func readRecord(state *materializer.Materializer) (record, error) {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(property)})
	if err != nil {
		return record{}, err
	}
	stored, _, err := state.Row(state.Catalog().TableByID(catalog.SystemCluster), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return record{}, nil
	}
	if err != nil {
		return record{}, fmt.Errorf("read the state of expiry: %w", err)
	}
	word, text, _ := strings.Cut(stored.Row.Column(1).Str(), " ")
	since, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return record{}, fmt.Errorf("decode the state of expiry: %w", err)
	}
	return record{mode: mode(word), since: since, written: stored.Timestamp, version: stored.Version}, nil
}

// change returns the mutation that replaces r. A pause that continues keeps its beginning.
func (r record) change(c *catalog.Catalog, to mode, now time.Time) (mutation.Mutation, error) {
	t, name := c.TableByID(catalog.SystemCluster), datum.TextOf(property)
	if to == running {
		return t.KeyMutation(mutation.Remove, []datum.Value{name})
	}
	if r.isPaused() && to != resumed {
		now = r.since
	}
	value := string(to) + " " + now.UTC().Format(time.RFC3339Nano)
	return t.RowMutation(mutation.Upsert, []datum.Value{name, datum.TextOf(value)})
}

// AfterRestore returns the mutation that pauses expiry in a state that was restored to the given
// time. An indefinite pause of the original stays indefinite.
func AfterRestore(state *materializer.Materializer, at time.Time) (mutation.Mutation, error) {
	r, err := readRecord(state)
	if err != nil {
		return mutation.Mutation{}, err
	}
	if r.mode == paused {
		return r.change(state.Catalog(), paused, at)
	}
	return r.change(state.Catalog(), restored, at)
}
