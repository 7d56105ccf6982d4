package constraint

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/workspace"
)

// event is a change of a value that is examined at the end of its statement or transaction.
type event struct {
	key        keyID
	kind       eventKind
	value      catalog.KeyValue
	next       []datum.Value // what replaces an updated value
	nextPrefix []byte        // of next
	pass       int           // of the action that has caused it, or 0
	merged     bool          // its action applies only to the children that its round has written
	entry      []byte        // of an added value
	place      int           // of the mutation that has caused it
}

type eventKind uint8

const (
	added   eventKind = iota // to the key's own table
	deleted                  // from the referenced table
	updated                  // in the referenced table
)

func (f *Enforcer) newEvent(at catalog.TableKey, kind eventKind, v catalog.KeyValue) event {
	e := event{key: idOf(at), kind: kind, value: v, place: f.place()}
	f.noted, f.deferrable = cmp.Or(f.noted, f.step.Candidate()), f.deferrable || at.Key.Deferrable || at.Key.Deferred
	if f.cause != nil {
		e.place, e.pass = f.cause.place, f.pass
	}
	return e
}

// action returns the referential action for e. A key that is being added has none, because its
// statement may still fail.
func (e *event) action(k *catalog.Key) catalog.Action {
	switch {
	case e.kind == added || k == nil || k.Guard != nil:
		return catalog.NoAction
	case e.kind == deleted:
		return k.References.OnDelete
	}
	return k.References.OnUpdate
}

// Check implements apply.Feature.
func (f *Enforcer) Check(t *catalog.Table, c *row.Change) (*problem.Error, error) {
	if f.cause == nil && f.place() < f.upsertEnd {
		f.upserted.Set(f.file, rowName(mutation.Address{Partition: c.Partition, Key: string(c.Key)}), present)
	}
	before, err := decode(t, c.Old)
	if err != nil {
		return nil, err
	}
	after, err := decode(t, c.New)
	if err == nil && before != nil {
		err = f.noteReferenced(t, c, before)
	} else if f.inserted != nil && f.workspace == nil {
		f.inserted[f.step.Place()] = c.New
	}
	for _, k := range t.Keys {
		if err == nil {
			err = f.update(catalog.TableKey{Table: t, Key: k}, c, before, after)
		}
	}
	return f.result(err)
}

// update replaces the entry of a changed row.
func (f *Enforcer) update(at catalog.TableKey, c *row.Change, before, after *row.Row) error {
	old, err := f.valueOf(at, before)
	if err != nil && (at.Key.Guard == nil || problem.Is(err, problem.TooExpensive)) {
		return err // otherwise the row predates the key, and has no entry
	}
	v, err := f.valueOf(at, after)
	if err == nil {
		err = f.checkMatch(at, v)
	}
	if err != nil || bytes.Equal(old.Prefix, v.Prefix) {
		return err
	}
	if old.Prefix != nil {
		f.claimValue(at, old, lock.Update)
		// While the key is built, another row may have the entry.
		if e := at.Key.Entry(old, c.Partition.ID, c.Key); at.Key.Guard == nil || !f.isTaken(at, e) {
			f.undo = append(f.undo, f.store(at).Stage(e.Key, nil))
			if at.Key.IsStrict() {
				f.expect(workspace.HasValue, at, e.Key, e.Value)
			}
		}
	}
	if v.Prefix == nil {
		return nil
	}
	if err := f.add(at, v, at.Key.Entry(v, c.Partition.ID, c.Key), f.note); err != nil {
		f.claimValue(at, v, lock.KeyShare) // waits for a transaction that removes the value
		return err
	}
	f.claimValue(at, v, lock.Update)
	if at.Key.IsStrict() { // the entries of other keys belong to one row each
		f.expect(workspace.HasValue, at, v.Prefix, nil)
	}
	return nil
}

// isTaken reports whether another row has the key of an entry.
func (f *Enforcer) isTaken(at catalog.TableKey, entry storage.Entry) bool {
	holder := f.store(at).Get(entry.Key)
	return holder != nil && !bytes.Equal(holder, entry.Value)
}

func (f *Enforcer) note(e event) { f.open.push(f.file, e) }

// add stages an entry. A strict key is checked at once. For any other, note receives an event.
func (f *Enforcer) add(at catalog.TableKey, v catalog.KeyValue, entry storage.Entry, note func(event)) error {
	s, e := f.store(at), f.newEvent(at, added, v)
	if e.entry = entry.Key; !at.Key.IsStrict() {
		note(e)
	} else if f.isTaken(at, entry) {
		if at.Table.Options.DeadLetters && f.Screening == nil { // the holder may be a record that is rejected itself
			all := f.takeEvents()
			return cmp.Or[error](f.checkAll(&all), f.violation(at, &e))
		}
		return f.violation(at, &e)
	}
	f.undo = append(f.undo, s.Stage(entry.Key, entry.Value))
	return nil
}

// noteReferenced adds an event for each foreign key whose referenced value c removes.
func (f *Enforcer) noteReferenced(t *catalog.Table, c *row.Change, before *row.Row) error {
	successor := c.New
	if c.Op == row.Deleted {
		successor = f.movingTo
	}
	for _, from := range f.step.Candidate().Referrers(t.ID) {
		k := t.KeyByID(from.Key.References.Key)
		if k == nil { // the batch is dropping both
			continue
		}
		v, err := t.ValueOf(k, before, nil)
		e := f.newEvent(from, deleted, v)
		if err == nil && successor != nil {
			err = e.replaceBy(catalog.TableKey{Table: t, Key: k}, successor)
		}
		if err != nil {
			return err
		}
		if e.value.Prefix != nil || c.Op == row.Deleted { // the values of a moved row are absent for a while
			f.use(t, UseRemoval)
		}
		if e.value.Prefix != nil {
			f.step.Claim(lock.RemovingKeys(t.ID))
			if err := f.noteParent(t, mutation.Address{Partition: c.Partition, Key: string(c.Key)}); err != nil {
				return err
			}
			f.note(e)
			if f.inserted == nil {
				f.inserted = map[int][]byte{}
			}
		}
	}
	return nil
}

// noteParent claims a row whose referenced value changes. A statement can do so only once, because its
// actions find the children by their old values.
func (f *Enforcer) noteParent(t *catalog.Table, at mutation.Address) error {
	if f.step.Claim(lock.Claim{Address: at, Mode: lock.Update}); f.cause != nil {
		return nil
	}
	name := rowName(at)
	if place, again := numberIn(f.parents.Get(f.file, name)); again && place != f.place() {
		return problem.New(problem.Cardinality, "the statement changes a referenced row of %s twice", t.QualifiedName())
	}
	f.parents.Set(f.file, name, strconv.Itoa(f.place()))
	return nil
}

// replaceBy turns a deletion into an update to the row raw. If the value stays, e loses its Prefix.
func (e *event) replaceBy(to catalog.TableKey, raw []byte) error {
	r, err := decode(to.Table, raw)
	if err != nil {
		return err
	}
	v, err := to.Table.ValueOf(to.Key, r, nil)
	if e.kind, e.next, e.nextPrefix = updated, v.Parts, v.Prefix; bytes.Equal(v.Prefix, e.value.Prefix) {
		e.value.Prefix = nil
	}
	return err
}

// arbitrate evaluates an Arbiter.
func (f *Enforcer) arbitrate(t *catalog.Table, d *codec.Decoder) (o Outcome, err error) {
	o.followers = int(d.UpTo(2))
	keys := make([]*catalog.Key, d.Count(1))
	for i := range keys {
		if keys[i] = t.KeyByID(d.Uint32()); keys[i] == nil {
			return o, problem.New(problem.NoConflictTarget, "the constraint of ON CONFLICT was dropped from %s", t.QualifiedName())
		}
	}
	r, err := decode(t, d.Src)
	if err != nil {
		return o, problem.New(problem.BadRequest, "a row that does not decode").Because(err)
	}
	if t.Kind == catalog.Events && r != nil { // a key may use the version
		if *r, err = eventstream.WithVersion(f.step, t, *r); err != nil {
			return o, err
		}
	}
	for _, k := range keys {
		at := catalog.TableKey{Table: t, Key: k}
		v, err := f.valueOf(at, r)
		if err != nil {
			return o, err
		}
		if v.Prefix == nil {
			continue
		}
		if holder := f.store(at).Get(v.Prefix); holder != nil {
			f.claimValue(at, v, lock.KeyShare)
			o.holder = t.Holder(holder)
			o.add(holder)
			break
		}
	}
	if f.arbiter = o; o.followers == 2 && !slices.ContainsFunc(keys, (*catalog.Key).IsPrimary) {
		return o, f.beginUpsert(t)
	}
	return o, nil
}

// beginUpsert rejects ON CONFLICT DO UPDATE of a row that its statement has already written.
func (f *Enforcer) beginUpsert(t *catalog.Table) error {
	if f.upserted.Get(f.file, rowName(f.arbiter.holder)) != "" {
		return problem.New(problem.Cardinality, "ON CONFLICT DO UPDATE cannot change a row of %s twice", t.QualifiedName()).
			WithHint("remove the duplicates from the proposed rows")
	}
	f.upsertEnd = f.place() + 1 + f.arbiter.followers
	return nil
}

// Conflicting returns the row that the last Arbiter has found, or the zero Address.
func (f *Enforcer) Conflicting() mutation.Address { return f.arbiter.holder }

// follow adjusts a mutation that an Arbiter controls.
func (f *Enforcer) follow(m *mutation.Raw) {
	f.arbiter.followers--
	switch holder, patches := f.arbiter.holder, m.Op == mutation.Patch; {
	case holder.Key != "" && patches:
		m.Partition.ID, m.Key = holder.Partition.ID, []byte(holder.Key)
		f.step.Redirected()
	case holder.Key != "" || patches:
		m.Op, m.Where, m.Miss = mutation.Check, nil, mutation.Skip
	}
}

// build evaluates a Build.
func (f *Enforcer) build(b Build) error {
	at := f.resolve(keyID{b.Partition.Table, b.Key})
	if at.Key == nil || int(b.Partition.ID) >= at.Table.Partitions {
		return problem.New(problem.UnknownConstraint, "the constraint was dropped while it was being added")
	}
	f.use(at.Table, UseBuild)
	if !at.Key.IsUnique() {
		f.use(f.step.Candidate().Target(at.Table, at.Key).Table, UseBuild)
	}
	rows := f.step.Rows(at.Table, b.Partition.ID)
	for {
		page := rows.Scan(b.From, b.To, 1024)
		if err := rows.Err(); err != nil || len(page) == 0 {
			return err
		}
		if err := f.buildPage(at, b, page); err != nil {
			return err
		}
		b.From = append(page[len(page)-1].Key, 0)
	}
}

func (f *Enforcer) buildPage(at catalog.TableKey, b Build, page []storage.Entry) error {
	var events eventList
	f.built += len(page)
	if b.Validate {
		f.step.PrefetchBuild(at, page)
	}
	err := f.checkSize(at.Table)
	for i := 0; err == nil && i < len(page); i++ {
		err = f.buildRow(at, b, page[i], func(e event) { events.push(nil, e) })
	}
	if err == nil && b.Validate {
		err = f.checkAll(&events)
	}
	if err != nil {
		return err
	}
	return f.relieve()
}

func (f *Enforcer) buildRow(at catalog.TableKey, b Build, e storage.Entry, note func(event)) error {
	stored, _, err := row.DecodeStored(e.Value)
	if err != nil {
		return err
	}
	r, err := decode(at.Table, stored.Raw)
	if err != nil {
		return err
	}
	v, err := f.valueOf(at, r)
	if err == nil && b.Validate {
		err = f.checkMatch(at, v)
	}
	if err != nil || v.Prefix == nil {
		return err
	}
	if c := f.step.Candidate(); c.IsPrivate() && c.Committed().TableByID(at.Table.ID).KeyByID(b.Key) != nil {
		// A preview validates a key that has its entries. A staged copy would hide concurrent deletions.
		note(f.newEvent(at, added, v))
		return nil
	}
	return f.add(at, v, at.Key.Entry(v, b.Partition.ID, e.Key), note)
}
