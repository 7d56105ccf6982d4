package follow

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// statusAge is the time after which the status no longer predates a change.
	statusAge = 2500 * time.Millisecond

	// grace is how long a difference is watched, to distinguish a false status from lost changes.
	grace = 5 * time.Second
)

// checkQuietPoint checks the subscription while nothing changes in the source.
func (r *rig) checkQuietPoint() {
	r.checkDeadlocks()
	r.awaitCurrent()
	first := r.compareTables()
	if len(first) == 0 {
		r.checkDependents()
		return
	}
	r.t.Errorf("the subscription is running with lag 0, but differs from its source:\n%s", strings.Join(first, "\n"))
	time.Sleep(grace)
	r.t.Logf("%v later, %d of these %d differences remain; %s", grace, len(r.compareTables()), len(first), r.status())
}

// awaitCurrent waits until a last write has arrived, and a later report says running with lag 0.
func (r *rig) awaitCurrent() {
	r.marker++
	r.control.exec("UPDATE marker SET n = %d", r.marker)
	r.must(r.control.err)
	deadline := time.Now().Add(patience)
	for since := time.Now(); time.Since(since) < statusAge; {
		time.Sleep(pollInterval)
		if r.isCurrent() && r.markerHasArrived() {
			continue
		}
		since = time.Now()
		if since.After(deadline) {
			r.t.Fatalf("the subscription has not caught up in %v; the last write has arrived: %t; %s", patience, r.markerHasArrived(), r.status())
		}
	}
}

func (r *rig) markerHasArrived() bool {
	got, err := r.ask("SELECT n FROM marker")
	return err == nil && len(got.rows) == 1 && got.rows[0][0] == strconv.Itoa(r.marker)
}

// isCurrent reports whether the subscription is running with lag 0. It fails the test if the
// subscription or one of its tables has stopped.
func (r *rig) isCurrent() bool {
	got, err := r.ask("SELECT state, lag FROM system.connectors")
	r.must(err)
	state, lag := got.rows[0][0], got.rows[0][1]
	if state == "stopped" || state == "degraded" {
		r.t.Fatalf("the subscription is %s; %s", state, r.status())
	}
	return state == "running" && lag == "0"
}

func (r *rig) status() string {
	text := "the status is"
	for _, sql := range []string{"SELECT state, detail, lag, error, hint FROM system.connectors", "SELECT * FROM system.connector_tables"} {
		got, err := r.ask(sql)
		r.must(err)
		text += "\n  " + strings.Join(got.lines(got.columns), "\n  ")
	}
	return text
}

// verify lets Kalam compare the tables itself.
func (r *rig) verify() {
	got, err := r.ask("ALTER SUBSCRIPTION s VERIFY")
	r.must(err)
	report := fmt.Sprintf("%q", got.lines(got.columns))
	if published := len(r.publishedTables()); len(got.rows) < published {
		r.t.Errorf("VERIFY omits some of the %d tables: %s", published, report)
	}
	for _, row := range got.rows {
		if got.cell(row, "result") != "equal" {
			r.t.Fatalf("VERIFY finds a difference: %s", report)
		}
	}
}
