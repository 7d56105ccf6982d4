package rowrecord

import (
	"bytes"
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Payloads reads what producers write with a registered schema: *schemaregistry.Registry.
type Payloads interface {
	// Decode returns a payload as JSON, as rowjson takes it for the columns. The error is a
	// *problem.Error if the payload is at fault.
	Decode(ctx context.Context, payload []byte, columns *row.Schema) ([]byte, error)
}

// Drafter turns the records of one batch into mutations. It is used by one goroutine.
type Drafter struct {
	table    *catalog.Table
	schema   *row.Schema // of the records
	caller   identity.Caller
	payloads Payloads // nil: there is no registry
	put      *rowjson.Drafter
	remove   *rowjson.Drafter
	key      []byte          // of the record at work
	ctx      context.Context //nolint:containedctx // a Drafter lives as long as the request

	keys, values schemas

	unreadable bool
	deletes    bool
}

// NewDrafter drafts for t on behalf of caller. Rows without a key go to the partition that the
// producer has named. now, in microseconds, is what now() gives in defaults.
func NewDrafter(ctx context.Context, t *catalog.Table, partition int32, caller identity.Caller, now int64, ids *drafting.IDs, payloads Payloads) *Drafter {
	d := &Drafter{ctx: ctx, table: t, schema: t.Schema(), caller: caller, payloads: payloads}
	mode := rowjson.Upsert
	if t.Kind == catalog.Stream || t.Kind == catalog.Events {
		mode = rowjson.Insert
	}
	d.put = rowjson.NewDrafter(t, caller, now, ids, mode, rowjson.AnyRow())
	d.put.SpreadTo(partition)
	if !t.HasHiddenKey() {
		d.put.Rest = d.rest
	}
	d.remove = rowjson.NewDrafter(t, caller, now, ids, rowjson.Delete, rowjson.AnyRow())
	return d
}

// Limit makes d refuse rows that write columns on which the caller lacks the privilege.
func (d *Drafter) Limit(may *authorize.ColumnRights) { d.put.Columns = may }

// Migrate makes d read records with the first of versions, whose last has the current columns of the table.
func (d *Drafter) Migrate(versions []*row.Schema) error {
	for len(versions) > 1 && versions[1].OnlyGrownFrom(versions[0]) { // the records may have caused that
		versions = versions[1:]
	}
	if len(versions) == 1 {
		return nil
	}
	accepted := d.table.Copy()
	accepted.Versions, d.schema, d.put.Rest = versions[:1], versions[0], nil
	if !accepted.HasHiddenKey() {
		d.put.Rest = d.rest
	}
	return cmp.Or(d.put.Migrate(accepted, versions[1:]), d.remove.Migrate(accepted, versions[1:]))
}

// RejectAll tells d that the records were accepted for a predecessor of the table whose columns are unknown.
func (d *Drafter) RejectAll() { d.unreadable = true }

// Deletes reports whether a record was to delete a row.
func (d *Drafter) Deletes() bool { return d.deletes }

// Draft returns the mutation that a record asks for. A row replaces the one that has its key, a null
// deletes the row that the record's key names, if it is there. The error is a *problem.Error if the
// record is at fault. It must not be changed while the mutation is in use.
func (d *Drafter) Draft(r *recordbatch.Record) (mutation.Mutation, error) {
	if d.unreadable {
		return mutation.Mutation{}, problem.New(problem.InvalidValue,
			"the primary key of %s has changed since the record was sent, and the former definition is no longer kept", d.table.QualifiedName())
	}
	d.key = r.Key
	value, err := d.text(r.Value)
	if err != nil {
		return mutation.Mutation{}, err
	}
	c, err := d.changeOf(value, len(r.Value) > 0 && r.Value[0] == 0)
	switch {
	case err != nil:
		return mutation.Mutation{}, err
	case c.row == nil:
		return d.delete(c.old)
	}
	return d.write(c)
}

// text returns a key or value as JSON without space around it, nil for null.
func (d *Drafter) text(raw []byte) ([]byte, error) {
	if len(raw) > 0 && raw[0] == 0 {
		if d.payloads == nil {
			return nil, problem.New(problem.Unsupported, "the record is written with a schema of a registry, and this server has none")
		}
		var err error
		if raw, err = d.payloads.Decode(d.ctx, raw, d.schema); err != nil {
			return nil, err
		}
	}
	if raw == nil {
		return nil, nil
	}
	trimmed := bytes.TrimSpace(raw)
	switch {
	case string(trimmed) == "null":
		return nil, nil
	case trimmed == nil: // it is empty, and not null
		return raw[:0], nil
	}
	return trimmed, nil
}

// delete drafts the removal of a row that may not be there. old is what the record has of the row,
// nil for nothing.
func (d *Drafter) delete(old []byte) (mutation.Mutation, error) {
	d.deletes = true
	if d.table.Kind == catalog.Stream {
		return mutation.Mutation{}, problem.New(problem.InvalidValue, "the record deletes a row, and those of %s stay: it is a stream", d.table.QualifiedName())
	}
	if d.table.Kind == catalog.Events {
		return mutation.Mutation{}, problem.New(problem.InvalidValue, "the record deletes a row, but producers can only append to the event table %s", d.table.QualifiedName())
	}
	k := make(keyValues, len(d.schema.Key))
	if old != nil {
		d.collect(k, old)
	}
	if err := d.readKey(k); err != nil && !k.complete(d.schema) {
		return mutation.Mutation{}, err
	}
	key, err := d.object(k)
	if err != nil {
		return mutation.Mutation{}, err
	}
	m, _, err := d.remove.Draft(key)
	m.Miss = mutation.Skip
	return m, err
}
