package constraint

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// end runs the actions of a statement, and then the checks that are not deferred.
func (f *Enforcer) end(end End) (o Outcome, err error) {
	if err := f.link(end.Moves); err != nil {
		return o, err
	}
	if err := f.runActions(&o); err != nil {
		return o, err
	}
	f.upserted, f.upsertEnd = nil, 0
	events := f.open
	if f.open, f.inserted, f.parents, f.acted = nil, nil, nil, 0; end.Recheck {
		events, f.deferred = slices.Concat(f.deferred, events), nil
	}
	due := events[:0]
	for _, e := range events {
		if at := f.resolve(e.key); at.Key != nil && end.defers(at) && e.action(at.Key) == catalog.NoAction {
			f.deferred = append(f.deferred, e)
			continue
		}
		if end.Recheck {
			e.place = f.step.Place()
		}
		due = append(due, e)
	}
	return o, f.checkAll(due)
}

// link turns the deletions of moved rows into updates.
func (f *Enforcer) link(moves []Move) error {
	if len(moves) == 0 {
		return nil
	}
	here, successors := f.step.Place(), make(map[int][]byte, len(moves))
	for _, m := range moves {
		successors[here-m.Remove] = f.inserted[here-m.Insert]
	}
	for i := range f.open {
		e := &f.open[i]
		if at := f.resolve(e.key); e.kind == deleted && at.Key != nil && successors[e.place] != nil {
			if err := e.replaceBy(f.step.Candidate().Target(at.Table, at.Key), successors[e.place]); err != nil {
				return err
			}
		}
	}
	f.open = slices.DeleteFunc(f.open, func(e event) bool { return e.value.Prefix == nil })
	return nil
}

// checkAll checks each value of the events once.
func (f *Enforcer) checkAll(events []event) error {
	type subject struct {
		key   keyID
		kind  eventKind
		value string
	}
	seen := map[subject]bool{}
	for i := range events {
		e := &events[i]
		at, s := f.resolve(e.key), subject{e.key, e.kind, string(e.value.Prefix)}
		if at.Key == nil || seen[s] {
			continue
		}
		seen[s] = true
		if ok, err := f.holds(at, e); err != nil {
			return err
		} else if !ok {
			return f.violation(at, f.culprit(at, e, events))
		}
	}
	return nil
}

// culprit returns the event to blame for the violation that e has found: the last one of its value,
// unless e has removed a parent that already had children.
func (f *Enforcer) culprit(at catalog.TableKey, e *event, events []event) *event {
	last, adds := e, 0
	for i := range events {
		if other := &events[i]; other.key == e.key && bytes.Equal(other.value.Prefix, e.value.Prefix) {
			if last = other; other.kind == added {
				adds++
			}
		}
	}
	if e.action(at.Key) == catalog.Restrict || e.kind != added && len(f.entries(at, e.value, adds+1)) > adds {
		return e
	}
	return last
}

// holds reports whether the current rows with the value of e satisfy its key.
func (f *Enforcer) holds(at catalog.TableKey, e *event) (bool, error) {
	if at.Key.IsUnique() {
		return len(f.entries(at, e.value, 2)) < 2, nil
	}
	if e.action(at.Key) != catalog.Restrict {
		if found, err := f.hasParent(at, e.value); found || err != nil {
			return found, err
		}
	}
	children := f.entries(at, e.value, 1)
	for _, child := range children { // waits for a transaction that changes the child
		f.step.Claim(lock.Claim{Address: at.Table.Holder(child.Value), Mode: lock.Share})
	}
	return len(children) == 0, nil
}

func (f *Enforcer) hasParent(at catalog.TableKey, v catalog.KeyValue) (bool, error) {
	to := f.step.Candidate().Target(at.Table, at.Key)
	if to.Key == nil {
		return false, nil
	}
	parent, ok := Parent(to, v, func(key []byte) []byte { return f.store(to).Get(key) })
	if !ok {
		return false, nil
	}
	raw, err := f.read(to.Table, parent)
	if raw != nil && f.built == 0 { // a build would lock every parent
		f.step.Claim(lock.Claim{Address: parent, Mode: lock.KeyShare})
	}
	return raw != nil, err
}

// Parent returns the only address at which a row can have the value v of a referenced key. entry
// reads the entries of that key.
func Parent(to catalog.TableKey, v catalog.KeyValue, entry func(key []byte) []byte) (at mutation.Address, ok bool) {
	if to.Key.ID == 0 {
		m, err := to.Table.KeyMutation(mutation.Check, v.Parts)
		return m.Address(), err == nil // otherwise the value is too long for a primary key
	}
	if holder := entry(v.Prefix); holder != nil {
		return to.Table.Holder(holder), true
	}
	return at, false
}

// checkMatch enforces MATCH FULL.
func (f *Enforcer) checkMatch(at catalog.TableKey, v catalog.KeyValue) error {
	r := at.Key.References
	if r == nil || !r.MatchFull || v.Prefix != nil || v.Parts == nil || !slices.ContainsFunc(r.Order, func(i int) bool { return !v.Parts[i].IsNull() }) {
		return nil
	}
	return f.violation(at, new(f.newEvent(at, added, v))).WithReason(problem.PartlyNull).
		WithHint("MATCH FULL requires that all columns are NULL, or none")
}

// valueOf is Table.ValueOf with an error that quotes no value.
func (f *Enforcer) valueOf(at catalog.TableKey, r *row.Row) (catalog.KeyValue, error) {
	v, err := at.Table.ValueOf(at.Key, r, f.eval)
	if err == nil || problem.As(err) == nil {
		return v, err
	}
	p := problem.As(err)
	return v, problem.New(p.Code, "index %q of %s cannot be computed for a row", at.Key.Label(), at.Table.QualifiedName()).
		WithState(p.State).Because(&rejection.Refusal{Mutation: f.newEvent(at, added, v).place, Table: at.Table.ID, Detail: p.Message})
}

// violation returns the error for e. Only its Refusal has values.
func (f *Enforcer) violation(at catalog.TableKey, e *event) *problem.Error {
	name, table, quoted := at.Key.Label(), at.Table.QualifiedName(), at
	var p *problem.Error
	switch {
	case at.Key.IsUnique():
		p = problem.New(problem.DuplicateKey, "a duplicate value violates unique constraint %q of %s", name, table)
		p.Reason = problem.DuplicateValue
		if f.built > 0 {
			p.Reason = problem.ExistingDuplicate
		}
	case e.kind == added:
		p = problem.New(problem.ForeignKey, "foreign key %q of %s references a row that does not exist", name, table)
		p.Reason = problem.MissingParent
	default:
		p = problem.New(problem.ForeignKey, "foreign key %q of %s still references the row", name, table)
		p.Reason = problem.StillReferenced
	}
	if !at.Key.IsUnique() {
		if to := f.step.Candidate().Target(at.Table, at.Key); to.Key != nil {
			p.Subject = to.Table.Name
			if e.kind != added {
				quoted = to
			}
		}
	}
	places := at.Table.ShownParts(at.Key)
	values := make([]string, len(places))
	for i, place := range places {
		values[i] = fmt.Sprintf("%.100s", e.value.Parts[place].String())
	}
	detail := "(" + strings.Join(quoted.Table.PartNames(quoted.Key, places), ", ") + ") = (" + strings.Join(values, ", ") + ")"
	evidence := rejection.KeyEvidence(quoted.Table, quoted.Key, places, e.value.Parts)
	if at.Table.Kind == catalog.User && p.Reason == problem.MissingParent && e.entry != nil {
		evidence.Owner = f.ownerOf(at, e.entry) // a reference to a shared table does not include the user
	}
	p.Object = rejection.ConstraintObject(at.Table, name)
	return p.Because(&rejection.Refusal{Mutation: e.place, Table: quoted.Table.ID, Detail: detail, Evidence: evidence})
}

// ownerOf returns the user whose row of a user table has an entry, or "".
func (f *Enforcer) ownerOf(at catalog.TableKey, entry []byte) string {
	holder := f.store(at).Get(entry)
	if holder == nil {
		return ""
	}
	key, err := row.DecodeKey(at.Table.Schema(), []byte(at.Table.Holder(holder).Key))
	if err != nil {
		return ""
	}
	return key[0].String()
}
