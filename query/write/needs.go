package write

import (
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// Needs is what a statement requires besides its text and parameters. It is known before the statement runs.
type Needs struct {
	// Transaction is set if the statement can run only in an interactive transaction.
	Transaction bool
	// Triggers is set if triggers are the only reason for Transaction.
	Triggers bool
	// Callbacks is set if the statement needs a call.Call.Calls. Only a transaction has one.
	Callbacks bool
}

var (
	errSteps    = errors.New("write: the statement has several steps")
	errForeseen = fmt.Errorf("%w, as its needs show", errSteps)
	errTriggers = fmt.Errorf("%w: it fires triggers", errForeseen)
)

// ErrNeedsTransaction is returned, before any change, by a statement that finds out while it runs that it
// has several steps, if it is not in an interactive transaction.
var ErrNeedsTransaction = problem.New(problem.Unsupported, "this statement cannot run inside another").Because(errSteps)

// NeedsTransaction reports whether err is derived from ErrNeedsTransaction, or is a result of Terms.Check.
func NeedsTransaction(err error) bool { return errors.Is(err, errSteps) }

// IsForeseen reports whether NeedsTransaction holds for a statement that has not begun to run.
func IsForeseen(err error) bool { return errors.Is(err, errForeseen) }

// FiresTriggers reports whether a single write needs a transaction because of its triggers.
func FiresTriggers(err error) bool { return errors.Is(err, errTriggers) }

// Check returns an error if a statement needs an interactive transaction that t lacks.
func (t Terms) Check(n Needs) error {
	switch {
	case !n.Transaction || t.Interactive() != nil:
		return nil
	case !n.Triggers:
		return ErrNeedsTransaction.Because(errForeseen)
	case t.Transaction == nil && t.Once.MayBeRepeated(): // the write first looks for the answer to an earlier request
		return nil
	}
	return ErrNeedsTransaction.Because(errTriggers)
}

// NeedsOf returns the needs of a statement in Kalam's dialect that is outside an interactive transaction,
// as far as they follow from the table that it writes.
func NeedsOf(c *call.Call, cat *catalog.Catalog, st parse.Statement, terms Terms) Needs {
	var name parse.TableName
	var events triggerdef.Events
	var sets []parse.Set
	switch x := st.(type) {
	case parse.Insert:
		name, events, sets = x.Table, eventsOf(st), x.Update
	case parse.Update:
		name, events, sets = x.Table, triggerdef.Update, x.Set
	case parse.Delete:
		name, events = x.Table, triggerdef.Delete
	case parse.Merge:
		name, events, sets = x.Table, eventsOf(st), setsOf(x)
	case parse.Truncate:
		return Needs{Transaction: c.Translated}
	default:
		return Needs{}
	}
	if terms.Transaction == nil && !terms.Steps && c.Local != nil && c.Local.Settings.Modes().Repeatable() {
		return Needs{Transaction: true}
	}
	if terms.Backfill || !mayFire(c, cat) {
		return Needs{}
	}
	t := cat.TableNamed(c.NamespaceOf(name), name.Name)
	if t == nil {
		return Needs{}
	}
	events, _ = withAssignments(t, events, sets)
	concerned := isConcerned(c, cat, t, events)
	return Needs{Transaction: concerned, Triggers: concerned}
}

func isReplica(c *call.Call) bool { return c.Local != nil && c.Local.Settings.IsReplica() }

// mayFire reports whether isConcerned can hold for any table.
func mayFire(c *call.Call, cat *catalog.Catalog) bool { return cat.Objects().Any() || isReplica(c) }

// isConcerned reports whether a write can fire triggers, or meet foreign keys that are disabled.
func isConcerned(c *call.Call, cat *catalog.Catalog, t *catalog.Table, events triggerdef.Events) bool {
	return triggerdef.Concern(cat, triggerdef.Write{Table: t.ID, Events: events}) || isReplica(c) && cat.HasForeignKeys(t.ID)
}

// withAssignments returns the places of the assigned columns, and adds the event Move if one is in the key.
func withAssignments(t *catalog.Table, events triggerdef.Events, sets []parse.Set) (_ triggerdef.Events, assigned []int) {
	for _, set := range sets {
		if place, ok := t.Schema().Column(set.Column); ok {
			assigned = append(assigned, place)
		}
	}
	if slices.ContainsFunc(assigned, t.Schema().IsKey) {
		events |= triggerdef.Move
	}
	return events, assigned
}
