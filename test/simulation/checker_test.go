package simulation

import (
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
)

func at(index log.Index) log.Position { return log.PositionOf(log.Part{Group: 1, Index: index}) }

// exampleTable has these versions of two rows, each acknowledged at ten times its number:
//
//	1: both are inserted   2: both are incremented   3: the first is incremented   4: it is deleted
func exampleTable() *table {
	t := newTable(sharedTable, layout{})
	for i, version := range []rows{
		{1: {id: 1, n: 1, version: 1}, 2: {id: 2, n: 1, version: 1}},
		{1: {id: 1, n: 2, version: 2}, 2: {id: 2, n: 2, version: 2}},
		{1: {id: 1, n: 3, version: 3}, 2: {id: 2, n: 2, version: 2}},
		{2: {id: 2, n: 2, version: 2}},
	} {
		t.histories[0].begin(version)
		t.histories[0].acknowledge(at(log.Index(10 * (i + 1))))
	}
	return t
}

// TestModelRejectsWrongEvents checks the checker. The last event of each sequence is its only wrong one.
func TestModelRejectsWrongEvents(t *testing.T) {
	text := func(id, version int) string {
		return fmt.Sprintf(`{"owner":0,"id":%d,"n":%d,"version":%[2]d}`, id, version)
	}
	with := func(typ event.Type, id, version int) event.Event {
		return event.Event{Type: typ, Data: fmt.Appendf(nil, `{"row":%s}`, text(id, version))}
	}
	update := func(id, from, to int) event.Event {
		return event.Event{Type: event.Updated, Data: fmt.Appendf(nil, `{"old":%s,"new":%s}`, text(id, from), text(id, to))}
	}
	position := func(typ event.Type, index log.Index) event.Event {
		return event.Event{Type: typ, Cursor: at(index), Data: []byte("{}")}
	}
	start := []event.Event{with(event.InitialRow, 1, 1), with(event.InitialRow, 2, 1), position(event.Ready, 10)}
	for name, events := range map[string][]event.Event{
		"repeated insert":       {with(event.Inserted, 1, 1)},
		"repeated update":       {update(1, 1, 2), update(1, 1, 2)},
		"skipped update":        {update(1, 1, 3)},
		"early deletion":        {update(1, 1, 2), with(event.Deleted, 1, 2)},
		"revived row":           {update(1, 1, 2), update(1, 2, 3), with(event.Deleted, 1, 3), with(event.Inserted, 1, 3)},
		"row nobody wrote":      {with(event.Inserted, 3, 2)},
		"half of a transaction": {update(1, 1, 2), position(event.Progress, 15)},
		"missing write":         {position(event.Progress, 19), position(event.Progress, 20)},
		"reset without a cause": {position(event.Reset, 10)},
	} {
		r := newReplica(exampleTable().allRows())
		events = slices.Concat(start, events)
		for i, e := range events {
			if err := r.apply(e); (err != nil) != (i == len(events)-1) {
				t.Errorf("%s: event %d gives the error %v", name, i, err)
			}
		}
	}
}
