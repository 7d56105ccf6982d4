package migration

import (
	"errors"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// IsCompanion reports whether p can be written together with the rows of any Raft group. That holds for the
// system tables and temporary tables of the first group.
func IsCompanion(c *catalog.Catalog, p log.Partition) bool {
	return (p.Table < catalog.FirstUserTable || catalog.IsTemporaryID(p.Table)) && c.GroupOf(p) == 1
}

// IsMixed reports whether some mutations, which belong to another group than the first, also use the catalog
// or temporary tables.
func IsMixed(c *catalog.Catalog, ms []mutation.Mutation) bool {
	return slices.ContainsFunc(ms, func(m mutation.Mutation) bool {
		id := m.Partition.Table
		return IsCompanion(c, m.Partition) && (id >= catalog.FirstUserTable || catalog.IsCatalogTable(id))
	})
}

// Parts is a batch that is divided between the first Raft group and another one.
type Parts struct {
	// Own is for the other group. It has a placeholder for each mutation of First, so that the distances
	// between mutations, the refusals and the outcomes keep their meaning.
	Own []mutation.Mutation
	// First has the mutations for the first group.
	First []mutation.Mutation

	group  log.GroupID
	places []int // of First in Own

	ownChecks, firstChecks int // the preconditions with which each part begins

	ownReplies, firstReplies bool // the part selects its outcomes; see constraint.End.Reply
}

// Divide divides a batch whose mutations belong to a group or satisfy IsCompanion.
func Divide(c *catalog.Catalog, group log.GroupID, ms []mutation.Mutation) *Parts {
	p := &Parts{Own: slices.Clone(ms), group: group}
	for p.ownChecks < len(ms) && isPrecondition(&ms[p.ownChecks]) {
		p.ownChecks++
	}
	placeholder := mutation.Mutation{
		Op: mutation.Check, Partition: PartitionOf(group), Schema: 1, Key: KeyOf(group), Version: mutation.AnyVersion, Miss: mutation.Skip,
	}
	for i, m := range ms {
		if IsCompanion(c, m.Partition) {
			p.First, p.places, p.Own[i] = append(p.First, m), append(p.places, i), placeholder
		}
	}
	p.firstChecks, _ = slices.BinarySearch(p.places, p.ownChecks)
	p.divideReply(c, &ms[len(ms)-1])
	return p
}

// isPrecondition also holds for the command that leads the decision of a large transaction.
func isPrecondition(m *mutation.Mutation) bool {
	return m.Op == mutation.Check || m.Op == mutation.Large || m.Op == mutation.Redefine && m.Version != mutation.AnyVersion
}

// divideReply adapts the distances in the last mutation if it selects outcomes of First.
func (p *Parts) divideReply(c *catalog.Catalog, last *mutation.Mutation) {
	reply := constraint.ReplyOf(last)
	if reply == nil {
		return
	}
	p.firstReplies = IsCompanion(c, last.Partition)
	p.ownReplies = !p.firstReplies
	if p.ownReplies {
		return
	}
	for i, distance := range reply {
		place, _ := slices.BinarySearch(p.places, len(p.Own)-1-distance)
		reply[i] = len(p.First) - 1 - place
	}
	p.First[len(p.First)-1] = constraint.End{Reply: reply}.Mutation(last.Partition.Table)
}

// IsTemporary reports whether First changes only objects of a session, which need not survive a crash, and
// defines no table of another group.
func (p *Parts) IsTemporary(c *catalog.Catalog) bool {
	isElsewhere := func(t *catalog.Table) bool { return c.GroupOf(log.Partition{Table: t.ID}) != 1 }
	isPermanent := func(m mutation.Mutation) bool {
		id := m.Partition.Table
		return changesSystemRow(&m) && !catalog.IsCatalogTable(id) && id != catalog.SystemAuditLog
	}
	return catalogstore.ChangesOnlyTemporary(c, p.First) && !slices.ContainsFunc(p.First, isPermanent) &&
		!slices.ContainsFunc(catalogstore.DefinedBy(c, p.First), isElsewhere)
}

// HasTemporaryRows reports whether First uses the rows of temporary tables.
func (p *Parts) HasTemporaryRows() bool {
	return slices.ContainsFunc(p.First[p.firstChecks:], func(m mutation.Mutation) bool { return m.Partition.Table >= catalog.FirstUserTable })
}

func changesSystemRow(m *mutation.Mutation) bool {
	return m.Partition.Table < catalog.FirstUserTable && m.Op.IsRowOp() && m.Op != mutation.Check
}

// Checks returns the preconditions with which First begins.
func (p *Parts) Checks() []mutation.Mutation { return slices.Clip(p.First[:p.firstChecks]) }

// Changes returns the rest of First, for a batch that follows the decision. Only the catalog is frozen
// until then, so a conflict in another system table must not reject it.
func (p *Parts) Changes() []mutation.Mutation {
	all := slices.Clone(p.First[p.firstChecks:])
	for i := range all {
		if id := all[i].Partition.Table; id < catalog.FirstUserTable && !catalog.IsCatalogTable(id) && all[i].Op.IsRowOp() {
			all[i].Miss = mutation.Skip
		}
	}
	return all
}

// Durable returns Changes without the rows of temporary tables.
func (p *Parts) Durable() []mutation.Mutation {
	return slices.DeleteFunc(p.Changes(), func(m mutation.Mutation) bool { return !changesSystemRow(&m) && !usesDefinitions(&m) })
}

func usesDefinitions(m *mutation.Mutation) bool {
	return m.Op == mutation.Redefine && m.Version == mutation.AnyVersion
}

// CopyDefinitions puts copies of the definitions that First gives to tables of the other group in place
// of their placeholders. c is the catalog of the first group, in whose system.tables the next offset is
// end. changeOf returns the change that a mutation of First makes to c, or nil.
func (p *Parts) CopyDefinitions(c *catalog.Catalog, end log.Offset, changeOf func(int) *row.Change) error {
	redefined := map[log.TableID]int{} // with the place of the last change, in the current run of First
	for i, place := range p.places {
		m := &p.First[i]
		if change := changeOf(i); change != nil && catalog.IsCatalogTable(m.Partition.Table) {
			next, id, err := catalogstore.Apply(c, change)
			if err != nil {
				return err
			}
			if id >= catalog.FirstUserTable && c.GroupOf(log.Partition{Table: id}) == p.group {
				redefined[id] = place
			}
			c = next
		}
		if usesDefinitions(m) {
			p.Own[place] = *m
			p.Own[place].Partition = PartitionOf(p.group)
		}
		if usesDefinitions(m) || i+1 == len(p.places) || p.places[i+1] != place+1 {
			if err := p.putCopies(c, end, redefined); err != nil {
				return err
			}
			clear(redefined)
		}
	}
	return nil
}

func (p *Parts) putCopies(c *catalog.Catalog, end log.Offset, places map[log.TableID]int) error {
	for _, id := range slices.Sorted(maps.Keys(places)) {
		t, defined := c.StoredTable(id), end
		if t != nil {
			defined = t.DefinedAt()
		}
		m, err := catalogstore.CopyMutation(c, id, defined, t)
		if err != nil {
			return err
		}
		m.Where = nil // a dropped table can have a lower offset than an earlier definition in the same batch
		p.Own[places[id]] = m
	}
	return nil
}

// Decision returns Own with the mutations of a verdict, which follow its preconditions.
func (p *Parts) Decision(verdict []mutation.Mutation) []mutation.Mutation {
	return slices.Concat(p.Own[:p.ownChecks], verdict, p.Own[p.ownChecks:])
}

// RenumberDecision makes the refusal of a Decision refer to the undivided batch. It reports whether the
// verdict, which has a number of mutations, was refused instead.
func (p *Parts) RenumberDecision(err error, verdict int) (overtaken bool) {
	r, refused := errors.AsType[*rejection.Refusal](err)
	if !refused || r.Mutation < p.ownChecks {
		return false
	}
	r.Mutation -= verdict
	return r.Mutation < p.ownChecks
}

// RenumberFirst makes the refusal of a batch that begins like First refer to the undivided batch.
func (p *Parts) RenumberFirst(err error) error {
	if r, refused := errors.AsType[*rejection.Refusal](err); refused && r.Mutation < len(p.places) {
		r.Mutation = p.places[r.Mutation]
	}
	return err
}

// Outcomes returns those of the undivided batch. own has those of a Decision whose verdict has a number of
// mutations. first has those of a batch that ends with Changes, or is nil.
func (p *Parts) Outcomes(own []mutation.Applied, verdict int, first []mutation.Applied) []mutation.Applied {
	skipped := 0
	if p.Own[0].Op == mutation.Large { // it has no outcome
		skipped = 1
	}
	switch {
	case p.firstReplies && first != nil:
		return first
	case p.ownReplies || len(own) != len(p.Own)+verdict-skipped: // an earlier request may have had other mutations
		return own
	}
	own = slices.Delete(own, p.ownChecks-skipped, p.ownChecks-skipped+verdict)
	changes := p.places[p.firstChecks:]
	for i := 0; len(first) >= len(changes) && i < len(changes); i++ {
		own[changes[i]-skipped] = first[len(first)-len(changes)+i]
	}
	return own
}
