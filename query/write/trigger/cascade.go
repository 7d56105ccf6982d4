package trigger

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/scratch"
)

// removal is the loss of a referenced value, whose children an action changes.
type removal struct {
	catalog.TableKey // the foreign key

	value catalog.KeyValue
	next  []datum.Value // nil after a deletion
}

// removalBy returns what an event means for a referential action, or nil if it has nothing to do.
func (a *action) removalBy(e *event) (r *removal, _ error) {
	to := a.child.Key.References
	value := func(raw []byte) (v catalog.KeyValue, _ error) {
		if len(raw) == 0 {
			return v, nil
		}
		parent, err := a.table.DecodeRow(raw)
		if err != nil {
			return v, err
		}
		return a.table.ValueOf(a.table.KeyByID(to.Key), &parent, nil)
	}
	old, err := value(e.before)
	next, failed := value(e.after)
	acts := e.op == triggerdef.Delete && to.OnDelete.Writes() || e.op == triggerdef.Update && to.OnUpdate.Writes()
	if acts && old.Prefix != nil && !bytes.Equal(old.Prefix, next.Prefix) {
		r = &removal{TableKey: a.child, value: old, next: next.Parts}
	}
	return r, cmp.Or(err, failed)
}

func (r *removal) deletes() bool {
	return r.next == nil && r.Key.References.OnDelete == catalog.Cascade
}

func (r *removal) isChild(child *materializer.KeyedRow) (bool, error) {
	v, err := r.Table.ValueOf(r.Key, &child.Row, nil)
	return bytes.Equal(v.Prefix, r.value.Prefix), err
}

// path returns a way to the children, which may also have other rows.
func (r *removal) path() (*access.Path, error) {
	var filter expr.Filter
	for i, part := range r.Key.Parts {
		if slices.Contains(r.Key.References.Trims, i) {
			continue
		}
		equal, err := expr.CompileWhere(expr.Binary{Op: "=", L: r.Table.PartNode(part), R: expr.Literal{Value: r.value.Parts[i]}}, r.Table.Fields())
		if err != nil {
			return nil, err
		}
		filter = append(filter, equal...)
	}
	return access.To(predicate.Filtered(r.Table, filter, ""), nil), nil
}

// cascade runs a referential action for one parent.
func (s *Statement) cascade(ctx context.Context, a *action, e *event) error {
	r, err := a.removalBy(e)
	if err != nil {
		return err
	}
	p, err := s.passFor(ctx, r)
	if err != nil {
		return err
	}
	s.Call.Local.TriggerDepth++ // the action is a trigger in PostgreSQL
	defer func() { s.Call.Local.TriggerDepth-- }()
	children := s.state.Disk.New()
	defer children.Close()
	if err := s.listChildren(ctx, r, children); err != nil {
		return err
	}
	if err := p.begin(ctx); err != nil {
		return err
	}
	err = children.Each(func(key, partition []byte) error {
		at := log.Partition{Table: r.Table.ID, ID: log.PartitionID(binary.BigEndian.Uint16(partition))}
		return cmp.Or(ctx.Err(), p.act(ctx, r, &Row{Mutation: mutation.Mutation{Op: mutation.Patch, Partition: at, Key: bytes.Clone(key)}, Tag: e.tag}))
	})
	if err != nil {
		return err
	}
	return p.end(ctx)
}

// passFor locks the table of the children. As in PostgreSQL, their BEFORE triggers run as its owner.
func (s *Statement) passFor(ctx context.Context, r *removal) (*pass, error) {
	if err := s.Transaction.Lock(ctx, r.Table); err != nil {
		return nil, err
	}
	op, assigned := triggerdef.Update, []int(nil)
	if r.deletes() {
		op = triggerdef.Delete
	}
	for _, part := range r.Key.Parts {
		if only := r.Key.References.Sets; r.next != nil || only == nil || slices.Contains(only, part.Column) {
			assigned = append(assigned, r.Table.Schema().ColumnByID(part.Column))
		}
	}
	p, err := s.newPass(s.Call, r.Table, op, assigned)
	if err != nil {
		return nil, err
	}
	p.key, p.eager = r.Key, true
	if slices.ContainsFunc(p.actions, func(a *action) bool { return a.Before }) {
		p.call, err = s.Call.AsOwner(s.catalog().Rights(), s.catalog().OwnerOf(r.Table.Object()))
	}
	return p, err
}

// listChildren adds the key and the partition of each child to a spool.
func (s *Statement) listChildren(ctx context.Context, r *removal, to *scratch.Spool) error {
	path, err := r.path()
	if err != nil {
		return err
	}
	v, err := s.Materializer.WholeView(ctx, r.Table.ID)
	if err != nil {
		return err
	}
	defer v.Close()
	for child, err := range s.Transaction.Changes().Rows(path, v, false) {
		if err = cmp.Or(err, admission.Yield(ctx)); err != nil {
			return err
		}
		references, err := r.isChild(&child.KeyedRow)
		if references {
			err = to.Add(child.Key, binary.BigEndian.AppendUint16(nil, uint16(child.Partition)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// act deletes or updates a child.
func (p *pass) act(ctx context.Context, r *removal, child *Row) error {
	if r.deletes() {
		child.Op = mutation.Remove
	}
	old, found, err := p.find(ctx, &child.Mutation, r.isChild)
	if !found || err != nil {
		return err
	}
	if r.deletes() {
		return p.remove(ctx, child, &old)
	}
	next := old.Row.Values()
	for i, part := range r.Key.Parts {
		place := p.table.Schema().ColumnByID(part.Column)
		if next[place], err = constraint.ActionValue(r.Key, r.next, i, p.table.ColumnOf(part), next[place]); err != nil {
			return p.redact(err)
		}
	}
	return p.update(ctx, child, &old, next, p.assigned)
}

// redact removes the stored values that the writer may not read from the rejection of a row.
func (p *pass) redact(err error) error {
	cause := problem.As(err)
	if cause == nil {
		return err
	}
	c, caller := p.statement.catalog(), p.statement.Call.Caller
	may := authorize.For(c, caller)
	if p.key == nil || may.Require(identity.Select, p.table) == nil && may.ShowsAllRows(p.table) {
		return rejection.RedactDraft(c, caller, p.table, err)
	}
	hidden := problem.New(cause.Code, "foreign key %q cannot change a row of %s", p.key.Name, p.table.QualifiedName())
	hidden.Object, hidden.State = cause.Object, cause.State
	return hidden
}
