package define

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/write"
)

// The batch that defines a key also adds the rows of a small table to it. A larger table first gets
// the key as a guard (see proof.go), and then its rows are added in ranges.

// guards reports whether g is the guard for k, so that k can take over its entries.
func guards(g, k catalog.Key) bool {
	g.ID, g.Name, g.Guard = k.ID, g.Label(), nil
	return reflect.DeepEqual(g, k)
}

// keyGuards returns the keys of t that are guards of the statement.
func (p *proofs) keyGuards(t *catalog.Table) []*catalog.Key {
	return slices.DeleteFunc(slices.Clone(t.Keys), func(k *catalog.Key) bool { return k.Guard == nil || !p.owns(k.Guard) })
}

// settleKeys returns the mutations that add the rows of t to the new keys of a. It returns
// errUnproven if buildKeys has to do that first.
func (p *proofs) settleKeys(c *catalog.Catalog, t *catalog.Table, a *alteration) (all []mutation.Mutation, err error) {
	var keys []*catalog.Key
	guardable := true
	for _, k := range a.Table().Keys {
		built := p.proven && t.ID == p.table && slices.ContainsFunc(p.keys, func(o *catalog.Key) bool { return o.ID == k.ID })
		unwritten := t.IsNew() && !p.Transaction().Changes().Has(t) // so a transaction can create keys in several Raft groups
		if !slices.Contains(a.unbuilt, k.ID) || built || unwritten || a.isEmpty(t, k) {
			continue
		}
		if (!k.IsPlain() || !k.IsUnique() && !k.Unproven) && !authorize.For(c, p.Caller).ShowsAllRows(t) && !p.hasNoRows(t) {
			return nil, problem.New(problem.Forbidden, "%s holds the rows of other users too: only administrators may check those that exist", t.QualifiedName())
		}
		keys, guardable = append(keys, k), guardable && validate.SameEntries(k, t.Schema(), a.Schema()) == nil
		all = append(all, wholeBuild(t, k)...)
	}
	switch {
	case !guardable && p.Transaction() == nil && p.Writer.CanMigrate(t) && p.Writer.Has(feature.Recovery) && !p.isSmall(t):
		return nil, write.ErrNeedsTransaction // which builds a key of any size
	case len(keys) == 0 || p.dependsOnTransaction(c, t, keys) || p.Writer.CanMigrate(t) && (!guardable || p.proven || p.isSmall(t)):
		return all, nil
	case !guardable:
		return nil, problem.New(problem.Unsupported, "one statement cannot both change a column of %s and add a key on it", t.QualifiedName()).
			WithHint("use two statements")
	case p.proven:
		return nil, errAltered(t)
	}
	p.table, p.keys, p.lastIndex = t.ID, keys, t.LastIndex
	return nil, errUnproven
}

// wholeBuild returns the mutations that add all rows of t to a key.
func wholeBuild(t *catalog.Table, k *catalog.Key) (all []mutation.Mutation) {
	for i := range log.PartitionID(t.Partitions) {
		all = append(all, constraint.Build{Key: k.ID, Partition: log.Partition{Table: t.ID, ID: i}, Validate: !k.Unproven}.Mutation())
	}
	return all
}

// isEmpty reports whether no row of t has an entry of k, because a new column is NULL in all of them.
func (a *alteration) isEmpty(t *catalog.Table, k *catalog.Key) bool {
	next := a.Table()
	return k.IsPlain() && !k.NullsEqual && (k.IsUnique() || !k.References.MatchFull) && slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool {
		return t.Schema().ColumnByID(p.Column) < 0 && row.AddedDefault(next.Versions, *next.ColumnOf(p)).IsNull()
	})
}

func (p *proofs) isSmall(t *catalog.Table) bool {
	_, rest, err := p.nextRanges(t, indexing.Range{})
	return err == nil && rest == nil
}

func (p *proofs) hasNoRows(t *catalog.Table) bool {
	if t.IsNew() {
		return true
	}
	ranges, _, err := p.nextRanges(t, indexing.Range{})
	return err == nil && !slices.ContainsFunc(ranges, func(r indexing.Range) bool { return r.Rows > 0 })
}

// nextRanges returns the ranges of one entry, which begin where from does, and the beginning of the
// remaining rows, if there are any.
func (p *proofs) nextRanges(t *catalog.Table, from indexing.Range) (ranges []indexing.Range, rest *indexing.Range, err error) {
	v, err := p.Materializer.View()
	if err != nil {
		return nil, nil, err
	}
	defer v.Close()
	room := entryRoom{rows: buildRows, bytes: buildBytes}
	for i, key := from.Partition.ID, from.From; int(i) < t.Partitions; i, key = i+1, nil {
		r := indexing.Range{Partition: log.Partition{Table: t.ID, ID: i}, From: key}
		if err := room.fill(v, t, &r); err != nil {
			return nil, nil, err
		}
		if ranges = append(ranges, r); r.To != nil {
			return ranges, &indexing.Range{Partition: r.Partition, From: r.To}, nil
		}
	}
	return ranges, nil, nil
}

// guardKeys adds a guard for each new key to an alteration of t.
func (p *proofs) guardKeys(t *catalog.Table, a *ddl.Alteration) error {
	for _, k := range p.keys {
		if t.LastIndex != p.lastIndex { // the ID is taken
			return errAltered(t)
		}
		if g := *k; k.ID > t.LastIndex {
			g.Name, g.Guard = fmt.Sprintf("%s_%d", p.id, k.ID), &catalog.Guard{Node: p.Log.Node(), Statement: p.id, Name: k.Name}
			a.PutKey(g)
		}
	}
	return nil
}

// buildKeys adds the rows of t to one key after another, because a key may reference an earlier one.
func (p *proofs) buildKeys(ctx context.Context, t *catalog.Table) error {
	for _, k := range p.keys {
		var rows int64
		for from := new(indexing.Range); from != nil; {
			p.Progress.Report("checking", rows)
			ranges, rest, err := p.nextRanges(t, *from)
			if err != nil {
				return err
			}
			b := &mutation.Batch{Caller: p.Caller.Name}
			for _, r := range ranges {
				rows += r.Rows
				b.Mutations = append(b.Mutations, constraint.Build{Key: k.ID, Partition: r.Partition, From: r.From, To: r.To, Validate: !k.Unproven}.Mutation())
			}
			if _, err := p.Writer.Write(ctx, b); err != nil {
				return err
			}
			from = rest
		}
	}
	return nil
}

func errAltered(t *catalog.Table) error {
	return problem.New(problem.VersionConflict, "%s was altered while its rows were checked", t.QualifiedName()).WithHint("repeat the statement")
}
