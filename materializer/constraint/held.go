package constraint

import (
	"slices"

	"kalamlog.dev/kalam/materializer/mutation"
)

// heldEvents are those of a statement that other statements interrupt; see End.Hold.
type heldEvents struct {
	id     int
	events eventList
}

// takeHeld removes and returns the events with an ID. Copies of f.held are not affected.
func (f *Enforcer) takeHeld(id int) (events eventList) {
	if i := slices.IndexFunc(f.held, func(h heldEvents) bool { return h.id == id }); i >= 0 {
		events, f.held = f.held[i].events, slices.Concat(f.held[:i], f.held[i+1:])
	}
	return events
}

// hold applies Unchecked, Hold and Release to the events of a statement, and returns the remaining ones.
func (f *Enforcer) hold(end End, events eventList) (rest eventList, err error) {
	if end.Unchecked {
		if events, err = f.withoutForeignKeys(&events); err != nil {
			return rest, err
		}
	}
	if end.Hold != 0 {
		all := f.takeHeld(end.Hold)
		all.extend(f.file, &events)
		f.held, events = append(slices.Clip(f.held), heldEvents{end.Hold, all}), eventList{}
	}
	rest = f.takeHeld(end.Release)
	rest.extend(f.file, &events)
	return rest, nil
}

func (f *Enforcer) withoutForeignKeys(events *eventList) (rest eventList, err error) {
	err = events.each(f.file, func(e *event) error {
		if k := f.resolve(e.key).Key; k != nil && k.IsUnique() {
			rest.push(f.file, *e)
		}
		return nil
	})
	return rest, err
}

// Reply returns the outcomes that End.Reply selects, or nil if the batch does not end with one.
func (f *Enforcer) Reply(applied []mutation.Applied) []mutation.Applied {
	if f.reply == nil {
		return nil
	}
	selected := make([]mutation.Applied, len(f.reply))
	for i, distance := range f.reply {
		if distance < len(applied) {
			selected[i] = applied[len(applied)-1-distance]
		}
	}
	return selected
}

// reopen makes the released events those of the current statement if their actions must run.
func (f *Enforcer) reopen(end End) error {
	if end.Release == 0 || end.NoActions {
		return nil
	}
	events := f.takeHeld(end.Release)
	f.inserted = map[int][]byte{} // see HasActions
	return events.each(f.file, func(original *event) error {
		e := *original
		e.place = f.place() // a preview counts from the start of each part
		f.note(e)
		return nil
	})
}
