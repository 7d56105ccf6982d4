package constraint

import (
	"errors"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
)

// HasActions reports whether any referential action may be due.
func (f *Enforcer) HasActions() bool { return f.inserted != nil && f.open.count > 0 && !f.Partial }

// Act runs the actions of the last mutation, which belongs to no statement. Its checks remain open.
func (f *Enforcer) Act() (*problem.Error, error) {
	f.parents = spill.Map{}
	return f.result(f.runActions(new(Outcome)))
}

// runActions runs the referential actions of the open events in rounds, because they cause further
// events. It adds the affected rows to o.
func (f *Enforcer) runActions(o *Outcome) error {
	for f.reuses = false; f.HasActions(); {
		round, err := f.merge(f.open)
		if err != nil {
			return err
		}
		f.open = eventList{}
		f.acted.extend(f.file, &round)
		passes, err := f.passesOf(&round)
		for i := 0; err == nil && i < len(passes); i++ {
			err = f.runPass(&passes[i], o)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keyPass is the part of a round that runs the actions of one key.
type keyPass struct {
	at    catalog.TableKey
	id    keyID
	round *eventList

	writes  bool // an event has an action
	merged  bool // such an event is merged
	updates bool // an event is an update
}

// acts reports whether the pass changes the children of e.
func (p *keyPass) acts(e *event) bool { return e.key == p.id && e.action(p.at.Key).Writes() }

// passesOf returns the passes of a round, in the order of their first events.
func (f *Enforcer) passesOf(round *eventList) (all []keyPass, err error) {
	err = round.each(f.file, func(e *event) error {
		if e.kind == added {
			return nil
		}
		i := slices.IndexFunc(all, func(p keyPass) bool { return p.id == e.key })
		if i < 0 {
			i, all = len(all), append(all, keyPass{at: f.resolve(e.key), id: e.key, round: round})
		}
		p := &all[i]
		p.updates = p.updates || e.kind == updated
		if p.acts(e) {
			p.writes, p.merged = true, p.merged || e.merged
		}
		return nil
	})
	return all, err
}

// runPass runs the actions of one key. It inserts the moved children last, because one may get the
// former primary key of another.
func (f *Enforcer) runPass(p *keyPass, o *Outcome) error {
	f.pass, f.arrivals = f.pass+1, childList{}
	if !p.writes {
		return nil
	}
	if err := f.checkReuse(p); err != nil {
		return err
	}
	f.use(p.at.Table, UseWrite)
	children, err := f.children(p)
	if err == nil {
		err = children.each(f.file, func(c *child) error { return f.act(p.at, *c, o) })
	}
	if err != nil {
		return err
	}
	return f.arrivals.each(f.file, func(c *child) error {
		f.cause = c.cause
		return f.endAction(p.at, *c, f.write(p.at.Table, mutation.Insert, c.Address, c.row))
	})
}

// child is a row to which the action of an event applies.
type child struct {
	mutation.Address
	cause *event
	row   []byte // to be inserted, after the action has changed the primary key
}

// children lists the rows before any of them is changed, so that parents can exchange their values.
// It omits the rows that were written after the deletion of their parent.
func (f *Enforcer) children(p *keyPass) (all childList, err error) {
	var written spill.Map
	err = p.round.each(f.file, func(e *event) error {
		if e.key == p.id && e.kind == added {
			written.Set(f.file, string(e.entry), strconv.Itoa(e.place))
		}
		return nil
	})
	if err != nil {
		return all, err
	}
	err = p.round.each(f.file, func(e *event) error {
		if !p.acts(e) {
			return nil
		}
		for entry := range f.store(p.at).All(e.value.Prefix, e.value.End()) {
			f.cascaded++
			if err := f.checkSize(p.at.Table); err != nil {
				return err
			}
			if place, moved := numberIn(written.Get(f.file, string(entry.Key))); (moved || !e.merged) && (e.kind == updated || place <= e.place) {
				all.push(f.file, child{Address: p.at.Table.Holder(entry.Value), cause: e})
			}
		}
		return nil
	})
	return all, err
}

// noteReuse sets reuses if a parent gets a value whose children the pass changes.
func (f *Enforcer) noteReuse(p *keyPass) error {
	if f.reuses || !p.updates {
		return nil
	}
	var vacated spill.Map
	err := p.round.each(f.file, func(e *event) error {
		if p.acts(e) {
			vacated.Set(f.file, string(e.value.Prefix), present)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return p.round.each(f.file, func(e *event) error {
		f.reuses = f.reuses || e.key == p.id && e.kind == updated && vacated.Get(f.file, string(e.nextPrefix)) != ""
		return nil
	})
}

// checkReuse refuses an ambiguous action. Children are found by the former values of their parents. If
// parents take each other's values, that works only where one step of one key changes each column.
func (f *Enforcer) checkReuse(p *keyPass) error {
	if err := f.noteReuse(p); err != nil {
		return err
	}
	at := p.at
	overlaps := func(k *catalog.Key) bool {
		return k.ID != at.Key.ID && k.References != nil && k.References.OnUpdate.Writes() && slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool {
			return slices.ContainsFunc(at.Key.Parts, func(own catalog.KeyPart) bool { return own.Column == p.Column })
		})
	}
	if f.reuses && (p.merged || slices.ContainsFunc(at.Table.Keys, overlaps)) {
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
	if err := f.Screening.checkAction(c.Address, f.blame(c.cause.place)); err != nil {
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
	if err == nil {
		return f.relieve()
	}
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
	return hidden.Because(&rejection.Refusal{Mutation: f.blame(c.cause.place), Table: at.Table.ID, Detail: p.Message, Evidence: evidence})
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
		f.arrivals.push(f.file, child{m.Address(), c.cause, m.Row})
		f.movingTo = m.Row
		err = f.write(t, mutation.Remove, c.Address, nil)
		f.movingTo = nil
		return err
	}
	if err != nil {
		return rejection.ExplainNull(t, err, values)
	}
	return f.write(t, m.Op, m.Address(), m.Row)
}

// ActionValue returns what the action of k stores in column c, which is a part of k. next has the new
// referenced values, or is nil after a deletion.
func ActionValue(k *catalog.Key, next []datum.Value, part int, c *row.Column, old datum.Value) (datum.Value, error) {
	e := event{kind: updated, next: next}
	if next == nil {
		e.kind = deleted
	}
	return e.newValue(k, part, c, old)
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
