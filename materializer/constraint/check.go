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
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/workspace"
)

// end runs the actions of a statement, and then the checks that are not deferred.
func (f *Enforcer) end(end End) (o Outcome, err error) {
	if f.Partial {
		return o, nil
	}
	if err := f.link(end.Moves); err != nil {
		return o, err
	}
	if end.NoActions {
		f.inserted = nil
	}
	if end.Reply != nil {
		f.reply = end.Reply
	}
	if err := f.reopen(end); err != nil {
		return o, err
	}
	if err := f.runActions(&o); err != nil {
		return o, err
	}
	f.upserted, f.upsertEnd, f.inserted, f.parents = spill.Map{}, 0, nil, spill.Map{}
	events, err := f.hold(end, f.takeEvents())
	if err != nil {
		return o, err
	}
	if end.Recheck {
		f.deferred.extend(f.file, &events)
		events, f.deferred = f.deferred, eventList{}
	}
	due, err := f.postpone(end, &events)
	if err != nil {
		return o, err
	}
	return o, f.checkAll(&due)
}

// takeEvents removes and returns the events of the current statement.
func (f *Enforcer) takeEvents() eventList {
	all := f.acted
	all.extend(f.file, &f.open)
	f.acted, f.open = eventList{}, eventList{}
	return all
}

// postpone keeps the events that end defers, and returns the others.
func (f *Enforcer) postpone(end End, events *eventList) (due eventList, err error) {
	if f.Screening != nil {
		return f.postponeUnsuspected(events)
	}
	earlier := end.Recheck || end.Release != 0
	if !f.deferrable && !earlier && f.step.Candidate() == f.noted {
		return *events, nil
	}
	err = events.each(f.file, func(original *event) error {
		e := *original
		if at := f.resolve(e.key); at.Key != nil && end.defers(at) && e.action(at.Key) == catalog.NoAction {
			f.deferred.push(f.file, e)
			return nil
		}
		if earlier {
			e.place = f.place()
		}
		due.push(f.file, e)
		return nil
	})
	return due, err
}

// link turns the deletions of moved rows into updates.
func (f *Enforcer) link(moves []Move) error {
	if len(moves) == 0 || f.workspace != nil {
		return nil
	}
	here, successors := f.step.Place(), make(map[int][]byte, len(moves))
	for _, m := range moves {
		successors[here-m.Remove] = f.inserted[here-m.Insert]
	}
	for i := range f.open.items {
		e := &f.open.items[i]
		if at := f.resolve(e.key); e.kind == deleted && at.Key != nil && successors[e.place] != nil {
			if err := e.replaceBy(f.step.Candidate().Target(at.Table, at.Key), successors[e.place]); err != nil {
				return err
			}
		}
	}
	f.open.items = slices.DeleteFunc(f.open.items, func(e event) bool { return e.value.Prefix == nil })
	f.open.count = len(f.open.items)
	return nil
}

// maxSeenBytes bounds the memory with which eachViolation avoids checking a value twice.
const maxSeenBytes = 8 << 20

// checkAll checks the values of the events.
func (f *Enforcer) checkAll(events *eventList) error {
	return f.eachViolation(events, func(at catalog.TableKey, e *event) error {
		culprit, err := f.culprit(at, e, events)
		if err != nil {
			return err
		}
		return f.violation(at, culprit)
	})
}

// eachViolation calls found for the events whose values violate their keys, until it fails.
func (f *Enforcer) eachViolation(events *eventList, found func(catalog.TableKey, *event) error) error {
	type subject struct {
		key   keyID
		kind  eventKind
		value string
	}
	const perSubject = 64
	seen, size := map[subject]bool{}, 0
	return events.each(f.file, func(e *event) error {
		if seen[subject{e.key, e.kind, string(e.value.Prefix)}] {
			return nil
		}
		at := f.resolve(e.key)
		if at.Key == nil {
			return nil
		}
		if size += len(e.value.Prefix) + perSubject; size > maxSeenBytes {
			clear(seen)
			size = 0
		}
		seen[subject{e.key, e.kind, string(e.value.Prefix)}] = true
		if ok, err := f.holds(at, e); ok || err != nil {
			return err
		}
		return found(at, e)
	})
}

// culprit returns the event to blame for the violation that e has found: the last one of its value,
// unless e has removed a parent that already had children.
func (f *Enforcer) culprit(at catalog.TableKey, e *event, events *eventList) (*event, error) {
	last, adds := *e, 0
	err := events.each(f.file, func(other *event) error {
		if other.key == e.key && bytes.Equal(other.value.Prefix, e.value.Prefix) {
			last, adds = *other, adds+flag(other.kind == added)
		}
		return nil
	})
	if e.action(at.Key) == catalog.Restrict || e.kind != added && f.hasMoreThan(at, e.value, adds) {
		return e, err
	}
	return &last, err
}

// hasMoreThan reports whether more than n rows have a value.
func (f *Enforcer) hasMoreThan(at catalog.TableKey, v catalog.KeyValue, n int) bool {
	for range f.store(at).All(v.Prefix, v.End()) {
		if n--; n < 0 {
			return true
		}
	}
	return false
}

// holds reports whether the current rows with the value of e satisfy its key.
func (f *Enforcer) holds(at catalog.TableKey, e *event) (bool, error) {
	if at.Key.IsUnique() {
		if f.built == 0 { // a build has locked the table, or is checked again
			f.expect(workspace.IsUnique, at, e.value.Prefix, nil)
		}
		return !f.hasMoreThan(at, e.value, 1), nil
	}
	if e.action(at.Key) != catalog.Restrict {
		if found, err := f.hasParent(at, e.value); found || err != nil {
			return found, err
		}
	}
	f.use(at.Table, UseChildren)
	children := f.store(at).Scan(e.value.Prefix, e.value.End(), 1)
	for _, child := range children { // waits for a transaction that changes the child
		f.step.Claim(lock.Claim{Address: at.Table.Holder(child.Value), Mode: lock.Share})
	}
	if e.kind != added {
		f.expect(workspace.IsReplaced, at, e.value.Prefix, nil)
	}
	return len(children) == 0, nil
}

func (f *Enforcer) hasParent(at catalog.TableKey, v catalog.KeyValue) (bool, error) {
	to := f.step.Candidate().Target(at.Table, at.Key)
	if to.Key == nil {
		return false, nil
	}
	if f.built == 0 {
		f.use(to.Table, UseReference)
	} else {
		f.use(to.Table, UseParent)
	}
	parent, err := f.findParent(to, v)
	if err != nil {
		return false, err
	}
	settled, err := f.step.AdmitParent(to, parent)
	if err == nil && !settled {
		f.use(to.Table, UseSettled)
		parent, err = f.findParent(to, v)
	}
	found := parent != mutation.Address{}
	if found && f.built == 0 { // a build would lock every parent
		if f.step.ClaimParent(parent); err == nil && f.holdParent(to, v, parent) {
			return f.hasParent(at, v)
		}
	}
	if !found && !settled {
		f.claimMissing(to, v)
	}
	return found, err
}

// claimMissing waits for a large commit that may be about to store the value v of a referenced key.
func (f *Enforcer) claimMissing(to catalog.TableKey, v catalog.KeyValue) {
	if to.Key.ID != 0 {
		f.claimValue(to, v, lock.Share)
	} else if parent, ok := Parent(to, v, nil); ok {
		f.step.ClaimParent(parent)
	}
}

// findParent returns the row that has the value v of a referenced key, or the zero Address.
func (f *Enforcer) findParent(to catalog.TableKey, v catalog.KeyValue) (none mutation.Address, _ error) {
	parent, ok := Parent(to, v, func(key []byte) []byte { return f.store(to).Get(key) })
	if !ok {
		return none, nil
	}
	if raw, err := f.read(to.Table, parent); raw == nil || err != nil {
		return none, err
	}
	return parent, nil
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
		WithState(p.State).Because(&rejection.Refusal{Mutation: f.blame(f.newEvent(at, added, v).place), Table: at.Table.ID, Detail: p.Message})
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
	var parent *rejection.Parent
	if !at.Key.IsUnique() {
		if to := f.step.Candidate().Target(at.Table, at.Key); to.Key != nil {
			p.Subject = to.Table.Name
			if e.kind != added {
				quoted = to
			} else if e.value.Prefix != nil {
				parent = &rejection.Parent{Of: to, Value: e.value}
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
	if at.Table.Kind == catalog.User && p.Reason == problem.MissingParent && len(e.entry) > 0 {
		evidence.Owner = f.ownerOf(at, e.entry) // a reference to a shared table does not include the user
	}
	p.Object = rejection.ConstraintObject(at.Table, name)
	return p.Because(&rejection.Refusal{Mutation: f.blame(e.place), Table: quoted.Table.ID, Detail: detail, Evidence: evidence, Parent: parent})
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
