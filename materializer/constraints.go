package materializer

import (
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/validate"
)

// constraintStep implements constraint.Step.
type constraintStep struct{ *step }

func (s constraintStep) Place() int { return s.place }

func (s constraintStep) Redirected() {
	if s.place < len(s.prefetch.known) {
		s.prefetch.known[s.place] = false
	}
}

func (s constraintStep) PrefetchBuild(at catalog.TableKey, rows []storage.Entry) {
	s.store.reset()
	for _, e := range rows {
		if stored, _, err := row.DecodeStored(e.Value); err == nil { // the build reports the error
			constraint.Lookups(s.Candidate(), at.Table, []*catalog.Key{at.Key}, stored.Raw, s.store.want)
		}
	}
	lookUp(s.withWorkspace(s.m.backend), s.store.sorted())
}

func (s constraintStep) ClaimParent(at mutation.Address) {
	c := lock.Claim{Address: at, Mode: lock.KeyShare}
	if s.claiming && s.m.all.features.Active() >= feature.Recovery {
		s.claims = append(s.claims, lock.OnTable(at.Partition.Table, lock.Reference), c)
	} else {
		s.Claim(c)
	}
}

func (s constraintStep) AdmitParent(to catalog.TableKey, at mutation.Address) (settled bool, _ error) {
	if s.preview == nil {
		return true, s.large.AdmitParent(to, at)
	}
	settled = s.m.all.board.Records().IsSettled(s.m.backend, to, at) && (at.Key != "" || !s.mayHaveSeenCommit(to.Table.ID))
	if !settled {
		s.Claim(lock.OnTable(to.Table.ID, lock.KeyShare))
	}
	return settled, nil
}

func (s constraintStep) Evaluate(t *catalog.Table, encoded []byte, r *row.Row) (datum.Value, error) {
	return s.applier.KeyPart(t, encoded, r)
}

func (s constraintStep) Cascade(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	applied, drafts := len(s.applied), len(s.drafts)
	refused, err := s.Mutate(t, m)
	if s.applied = s.applied[:applied]; len(s.drafts) > drafts {
		s.drafts[drafts].follows, s.cascaded = int32(applied), true
	}
	return refused, err
}

// finishKeys runs the checks that follow the last mutation. Its results are those of fold.
func (s *step) finishKeys() ([]byte, error) {
	refused, err := s.constraints.Finish(s.preview == nil || s.preview.Commits)
	for i := 0; refused == nil && i < len(s.touched); i++ {
		refused = validate.References(s.candidate, s.touched[i])
	}
	return s.refuseForKeys(refused, err)
}

// inStatement reports whether an EndStatement follows the current mutation. It keeps the position of
// the next one in statementEnd, or -1 if there is none.
func (s *step) inStatement() bool {
	for rest, i := s.reader, s.place+1; s.statementEnd >= 0 && s.statementEnd <= s.place; i++ {
		if m, err := rest.Next(); m == nil || err != nil { // fold reports the error
			s.statementEnd = -1
		} else if m.Op == mutation.EndStatement {
			s.statementEnd = i
		}
	}
	return s.statementEnd > s.place
}

// refuseForKeys converts a result of the Enforcer to one of fold.
func (s *step) refuseForKeys(refused *problem.Error, err error) ([]byte, error) {
	if refused == nil || err != nil {
		return nil, err
	}
	s.preview.noteMissing(refused)
	s.rollback()
	return outcome.AppendRefused(nil, refused, &rejection.Refusal{Mutation: s.place, Version: problem.NoVersion}), nil
}

// IgnoreKeys turns off unique constraints and foreign keys, for mutations that are only a part of
// their transaction. It must precede the first Add.
func (p *Preview) IgnoreKeys() { p.ignoresKeys = true }

// Cascades returns the changes that referential actions make after the mutation with an index.
func (p *Preview) Cascades(mutation int) []row.Change { return p.cascades[mutation] }

// PinOutcome makes an EndStatement or Arbitrate mutation expect what it has found. ms has all
// mutations of p.
func (p *Preview) PinOutcome(ms []mutation.Mutation, mutation int) {
	o := p.outcomes[mutation]
	if o.AllowsInsert() && !p.Applied[mutation+1].Done { // the primary key has skipped it, so its values are not locked
		return
	}
	o.Pin(ms[mutation:])
}

// HasDeferred reports whether the mutations leave constraints to be checked at the commit.
func (p *Preview) HasDeferred() bool {
	if p.workspace != nil {
		return p.workspace.settled.postponed.Len() > 0
	}
	return p.step != nil && p.step.constraints.Deferred() > 0
}

// recordKeys is the part of record for constraints. It precedes the rest.
func (p *Preview) recordKeys(s *step) {
	if p.outcomes == nil && (s.cascaded || len(s.constraints.Outcomes) > 0) {
		p.outcomes, p.cascades = map[int]constraint.Outcome{}, map[int][]row.Change{}
	}
	for place, o := range s.constraints.Outcomes {
		p.outcomes[len(p.Applied)+place] = o
	}
	for i := range s.drafts {
		if d := &s.drafts[i]; d.follows > 0 {
			place := len(p.Applied) + int(d.follows) - 1
			d.change.Timestamp = p.now
			p.cascades[place] = append(p.cascades[place], d.change)
		}
	}
}
