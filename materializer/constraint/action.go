package constraint

import (
	"errors"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// maxCascaded bounds the rows that the actions of one batch change.
const maxCascaded = 100_000

// HasActions reports whether any referential action may be due.
func (f *Enforcer) HasActions() bool { return f.inserted != nil && f.acted < len(f.open) }

// Act runs the actions of the last mutation, which belongs to no statement. Its checks remain open.
func (f *Enforcer) Act() (*problem.Error, error) {
	f.parents = nil
	return f.result(f.runActions(new(Outcome)))
}

// runActions runs the referential actions of the open events in rounds, because they cause further
// events. It adds the affected rows to o.
func (f *Enforcer) runActions(o *Outcome) error {
	for f.reuses = false; f.HasActions(); {
		round := f.open[f.acted:]
		f.acted = len(f.open)
		merge(round)
		var keys []keyID
		for i := range round {
			if e := &round[i]; e.kind != added && !slices.Contains(keys, e.key) {
				keys = append(keys, e.key)
			}
		}
		for _, id := range keys {
			if err := f.runPass(id, round, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// arrival is the insertion of a child whose primary key an action has changed.
type arrival struct {
	child
	row []byte
}

// runPass runs the actions of one key. It inserts the moved children last, because one may get the
// former primary key of another.
func (f *Enforcer) runPass(id keyID, round []event, o *Outcome) error {
	f.pass, f.arrivals = f.pass+1, nil
	at := f.resolve(id)
	children, err := f.children(id, round)
	for i := 0; err == nil && i < len(children); i++ {
		err = f.act(at, children[i], o)
	}
	for i := 0; err == nil && i < len(f.arrivals); i++ {
		a := f.arrivals[i]
		f.cause = a.cause
		err = f.endAction(at, a.child, f.write(at.Table, mutation.Insert, a.Address, a.row))
	}
	return err
}

// merge combines the events of a row that several actions have changed in one round, because its
// children still have the first value.
func merge(round []event) {
	type value struct {
		key    keyID
		prefix string
	}
	holders, latest, pass := map[value]*event{}, map[value]*event{}, 0
	for i := range round {
		e := &round[i]
		if e.pass == 0 || e.kind == added {
			continue
		}
		if e.pass != pass { // the events of one pass belong to different rows
			maps.Copy(holders, latest)
			clear(latest)
			pass = e.pass
		}
		old := value{e.key, string(e.value.Prefix)}
		if first := holders[old]; first != nil {
			delete(holders, old)
			first.kind, first.next, first.nextPrefix, e.merged = e.kind, e.next, e.nextPrefix, true
			e = first
		}
		latest[value{e.key, string(e.nextPrefix)}] = e
	}
}

// child is a row to which the action of an event applies.
type child struct {
	mutation.Address
	cause *event
}

// children lists the rows before any of them is changed, so that parents can exchange their values.
// It omits the rows that were written after the deletion of their parent.
func (f *Enforcer) children(id keyID, round []event) (all []child, err error) {
	at, written := f.resolve(id), map[string]int{}
	if err := f.checkReuse(at, round); err != nil {
		return nil, err
	}
	for i := range round {
		if e := &round[i]; e.key == id && e.kind == added {
			written[string(e.entry)] = e.place
		}
	}
	for i := range round {
		e := &round[i]
		if e.key != id || !e.action(at.Key).Writes() {
			continue
		}
		for _, entry := range f.entries(at, e.value, maxCascaded+1) {
			if f.cascaded++; f.cascaded > maxCascaded {
				return nil, problem.New(problem.NotAtomic, "foreign keys would change more than %d rows at once", maxCascaded).
					WithHint("change the referencing rows of %s first", at.Table.QualifiedName())
			}
			if place, moved := written[string(entry.Key)]; (moved || !e.merged) && (e.kind == updated || place <= e.place) {
				all = append(all, child{at.Table.Holder(entry.Value), e})
			}
		}
	}
	return all, nil
}

// checkReuse refuses an ambiguous action. Children are found by the former values of their parents. If
// parents take each other's values, that works only where one step of one key changes each column.
func (f *Enforcer) checkReuse(at catalog.TableKey, round []event) error {
	vacated, merged := map[string]bool{}, false
	for i := range round {
		if e := &round[i]; e.kind != added && e.action(at.Key).Writes() && e.key == idOf(at) {
			vacated[string(e.value.Prefix)], merged = true, merged || e.merged
		}
	}
	if len(vacated) == 0 {
		return nil
	}
	f.reuses = f.reuses || slices.ContainsFunc(round, func(e event) bool {
		return e.key == idOf(at) && e.kind == updated && vacated[string(e.nextPrefix)]
	})
	overlaps := func(k *catalog.Key) bool {
		return k.ID != at.Key.ID && k.References != nil && k.References.OnUpdate.Writes() && slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool {
			return slices.ContainsFunc(at.Key.Parts, func(own catalog.KeyPart) bool { return own.Column == p.Column })
		})
	}
	if f.reuses && (merged || slices.ContainsFunc(at.Table.Keys, overlaps)) {
		return problem.New(problem.Unsupported, "the foreign keys of %s cannot follow rows that take each other's keys", at.Table.QualifiedName()).
			WithHint("change the keys to unused values first")
	}
	return nil
}

// act deletes or updates a child.
func (f *Enforcer) act(at catalog.TableKey, c child, o *Outcome) error {
	raw, err := f.read(at.Table, c.Address)
	if raw == nil {
		return err
	}
	o.add(raw)
	f.cause = c.cause
	if c.cause.kind == deleted && c.cause.action(at.Key) == catalog.Cascade {
		err = f.write(at.Table, mutation.Remove, c.Address, nil)
	} else {
		err = f.rewrite(at, c, raw)
	}
	return f.endAction(at, c, err)
}

// endAction ends the action on a child, and returns its error without the values of the row.
func (f *Enforcer) endAction(at catalog.TableKey, c child, err error) error {
	f.cause = nil
	p := problem.As(err)
	if _, described := errors.AsType[*rejection.Refusal](err); p == nil || described {
		return err
	}
	hidden := problem.New(p.Code, "foreign key %q cannot change a row of %s", at.Key.Name, at.Table.QualifiedName())
	hidden.Object, hidden.State = p.Object, p.State
	evidence, violated := errors.AsType[*rejection.Evidence](err)
	if violated {
		hidden.Reason = p.Reason
	}
	return hidden.Because(&rejection.Refusal{Mutation: c.cause.place, Table: at.Table.ID, Detail: p.Message, Evidence: evidence})
}

// rewrite sets the referencing columns of a child, which may change its primary key.
func (f *Enforcer) rewrite(at catalog.TableKey, c child, raw []byte) error {
	t := at.Table
	r, err := t.DecodeRow(raw)
	if err != nil {
		return err
	}
	values := r.Values()
	for i, p := range at.Key.Parts {
		place := t.Schema().ColumnByID(p.Column)
		if values[place], err = c.cause.newValue(at.Key, i, t.ColumnOf(p), values[place]); err != nil {
			return err
		}
	}
	m, err := t.RowMutation(mutation.Upsert, values)
	if err == nil && m.Address() != c.Address {
		f.arrivals, f.movingTo = append(f.arrivals, arrival{child{m.Address(), c.cause}, m.Row}), m.Row
		err = f.write(t, mutation.Remove, c.Address, nil)
		f.movingTo = nil
		return err
	}
	if err != nil {
		return rejection.ExplainNull(t, err, values)
	}
	return f.write(t, m.Op, m.Address(), m.Row)
}

// newValue returns what the action of e stores in column c, which is a part of k.
func (e *event) newValue(k *catalog.Key, part int, c *row.Column, old datum.Value) (v datum.Value, err error) {
	switch action, only := e.action(k), k.References.Sets; {
	case action == catalog.Cascade:
		v = e.next[part]
	case c.Hidden || e.kind == deleted && only != nil && !slices.Contains(only, c.ID):
		return old, nil
	case action == catalog.SetNull || c.Default == nil:
	case c.Default.Func != "":
		err = problem.New(problem.Unsupported, "SET DEFAULT needs a constant default in column %q", c.Name)
	default:
		v, _, err = datum.DecodeValue(c.Default.Literal)
	}
	if err != nil || v.IsNull() {
		return v, err
	}
	return drafting.AssignColumn(*c, v)
}

func (f *Enforcer) write(t *catalog.Table, op mutation.Op, at mutation.Address, raw []byte) error {
	refused, err := f.step.Cascade(t, &mutation.Raw{
		Op: op, Partition: at.Partition, Schema: t.Schema().Version, Key: []byte(at.Key), Row: raw, Version: mutation.AnyVersion,
	})
	if refused != nil && err == nil {
		return refused
	}
	return err
}
