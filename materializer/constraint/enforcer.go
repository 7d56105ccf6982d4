package constraint

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// Step is what an Enforcer needs of the step.
type Step interface {
	apply.Step

	// Place returns the position of the current mutation in its batch.
	Place() int
	// Evaluate is a catalog.Evaluator that charges the budget of the batch.
	Evaluate(t *catalog.Table, encoded []byte, r *row.Row) (datum.Value, error)
	// Cascade is like Mutate, but the change is not the outcome of a mutation.
	Cascade(t *catalog.Table, m *mutation.Raw) (*problem.Error, error)
	// Redirected reports that the current mutation addresses another row now.
	Redirected()
	// PrefetchBuild looks up together what the checks of a key will read for some stored rows.
	PrefetchBuild(at catalog.TableKey, rows []storage.Entry)
	// ClaimParent is like Claim for a row that a foreign key references.
	ClaimParent(at mutation.Address)
	// AdmitParent receives the row that has a referenced value, or the zero Address. If that depends on
	// the progress of a large commit, apply rejects the batch, and a preview claims the table.
	AdmitParent(to catalog.TableKey, at mutation.Address) (settled bool, _ error)
}

// Enforcer is the apply.Feature for keys. Internally, a *problem.Error rejects the batch.
type Enforcer struct {
	apply.Base
	mode
	step Step
	eval catalog.Evaluator

	// Outcomes are those of the mutations since Keep or Rollback, by position.
	Outcomes map[int]Outcome

	undo     []apply.Undo
	stores   map[keyID]*apply.Ordered // used since Keep or Rollback
	acted    eventList                // the events of the current statement whose actions have run
	open     eventList                // its other events
	inserted map[int][]byte           // the rows that it has inserted after an event, by position
	parents  spill.Map                // the rows that it has given an event, with their positions
	deferred eventList                // of earlier statements
	held     []heldEvents
	kept     Postponed // deferred and held, as of Keep
	reply    []int     // see End.Reply

	base       int              // see place
	noted      *catalog.Catalog // at the first event
	deferrable bool             // the key of an event was deferrable

	arbiter  Outcome // while it has followers
	cause    *event  // whose action is running, or nil
	movingTo []byte  // the new row while an action removes the old one

	pass     int       // counts the passes, each of which runs the actions of one key
	arrivals childList // of the current pass

	upserted  spill.Map // the rows that the statement's ON CONFLICT DO UPDATE has written
	upsertEnd int       // the position after the followers of its latest Arbiter

	reuses bool // the running actions give a parent the former value of another

	cascaded, built int // numbers of rows
}

type keyID struct {
	table log.TableID
	key   uint32
}

// New returns the Enforcer of a step.
func New(step Step) *Enforcer { return &Enforcer{step: step, eval: step.Evaluate} }

// Plugin registers f. The step calls Plan if Wants holds, and Finish after the last mutation.
func (f *Enforcer) Plugin() apply.Plugin {
	return apply.Plugin{Feature: f, Watches: func(t *catalog.Table) bool { return len(t.Keys) > 0 || f.step.Candidate().HasForeignKeys(t.ID) }}
}

// Wants reports whether Plan must be called for the next mutation.
func (f *Enforcer) Wants(op mutation.Op) bool { return op.IsKeyOp() || f.arbiter.followers > 0 }

// Plan implements apply.Feature.
func (f *Enforcer) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	if !m.Op.IsKeyOp() {
		f.follow(m)
		return nil, nil
	}
	f.step.Report(mutation.Applied{})
	var o Outcome
	var err error
	d := &codec.Decoder{Src: m.Row}
	switch m.Op {
	case mutation.EndStatement:
		o, err = f.end(decodeEnd(d))
	case mutation.Arbitrate:
		o, err = f.arbitrate(t, d)
	default:
		err = f.build(decodeBuild(d, m.Partition))
	}
	if d.Bad {
		return nil, fmt.Errorf("mutation of a constraint: %w", mutation.ErrBatch)
	}
	if err == nil && m.Version >= 0 && m.Version != o.digest {
		err = problem.New(problem.VersionConflict, "rows that the statement on %s depends on have changed", t.QualifiedName())
	}
	if f.Outcomes == nil {
		f.Outcomes = map[int]Outcome{}
	}
	f.Outcomes[f.step.Place()] = o
	return f.result(err)
}

// Finish ends the last statement. If the transaction ends too, it runs the deferred checks.
func (f *Enforcer) Finish(commits bool) (*problem.Error, error) {
	for commits && len(f.held) > 0 {
		f.deferred.extend(f.file, new(f.takeHeld(f.held[0].id)))
	}
	if f.acted.count+f.open.count+f.deferred.count == 0 {
		return nil, nil
	}
	_, err := f.end(End{})
	if err == nil && commits {
		check := f.checkAll
		if f.Screening != nil {
			check = f.findSuspects
		}
		err = check(&f.deferred)
		f.deferred = eventList{}
	}
	return f.result(err)
}

// Deferred returns the number of postponed checks that are in memory.
func (f *Enforcer) Deferred() int {
	n := len(f.deferred.items)
	for i := range f.held {
		n += len(f.held[i].events.items)
	}
	return n
}

// result separates rejections from failures. A failed read invalidates any other result.
func (f *Enforcer) result(err error) (*problem.Error, error) {
	if err := f.file.Err(); err != nil {
		return nil, err
	}
	for _, s := range f.stores {
		if err := s.Err(); err != nil {
			return nil, err
		}
	}
	if err == nil {
		return nil, nil
	}
	if p := problem.As(err); p != nil {
		return p, nil
	}
	return nil, err
}

// Keep makes the effects so far permanent: Rollback undoes only later ones.
func (f *Enforcer) Keep() {
	f.keptCascaded, f.keptBuilt = f.keptCascaded+f.cascaded, f.keptBuilt+f.built
	*f = Enforcer{mode: f.mode, step: f.step, eval: f.eval, deferred: f.deferred, held: f.held, kept: Postponed{f.deferred, f.held}}
}

// Rollback implements apply.Feature.
func (f *Enforcer) Rollback() {
	for _, u := range slices.Backward(f.undo) {
		u.Run()
	}
	f.deferred, f.held, f.cascaded, f.built = f.kept.events, f.kept.held, 0, 0
	f.Keep()
}

// Accept implements apply.Feature. The step commits the staged entries.
func (f *Enforcer) Accept(log.Appender) error {
	for id, s := range f.stores {
		if f.step.Candidate().StoredTable(id.table).KeyByID(id.key) == nil { // if the batch has also created it, it never gets a partition
			s.Discard()
		}
	}
	f.Keep()
	return nil
}

// resolve returns the current definition of a key. Its Key is nil if it was dropped.
func (f *Enforcer) resolve(id keyID) catalog.TableKey {
	t := f.step.Candidate().TableOrSuccessor(id.table)
	return catalog.TableKey{Table: t, Key: t.KeyByID(id.key)}
}

func idOf(at catalog.TableKey) keyID { return keyID{at.Table.ID, at.Key.ID} }

func (f *Enforcer) store(at catalog.TableKey) *apply.Ordered {
	s := f.stores[idOf(at)]
	if s == nil {
		if f.stores == nil {
			f.stores = map[keyID]*apply.Ordered{}
		}
		s = f.step.Ordered(statekey.Key(at.Table.ID, at.Key.ID))
		f.stores[idOf(at)] = s
	}
	return s
}

// read returns the encoded row at an address, or nil.
func (f *Enforcer) read(t *catalog.Table, at mutation.Address) ([]byte, error) {
	p, err := f.step.Partition(t, at.Partition)
	if err != nil {
		return nil, err
	}
	state, err := f.step.Read(p, []byte(at.Key))
	if state == nil {
		return nil, err
	}
	stored, _, err := row.DecodeStored(state)
	return stored.Raw, err
}

func (f *Enforcer) claimValue(at catalog.TableKey, v catalog.KeyValue, mode lock.Mode) {
	if f.step.Claiming() && at.Key.IsUnique() {
		f.step.Claim(lock.OnValue(at.Table.ID, string(append(appendNumbers(nil, int(at.Key.ID)), v.Prefix...)), mode))
	}
}

// decode returns nil if raw is empty.
func decode(t *catalog.Table, raw []byte) (r *row.Row, err error) {
	if len(raw) > 0 {
		r = new(row.Row)
		*r, err = t.DecodeRow(raw)
	}
	return r, err
}
