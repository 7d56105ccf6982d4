package rejection

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// Evidence holds the key or the row that has violated a constraint. It is a cause of the error. Only
// Disclose reads its values, so that no interface can show them without a privilege check.
type Evidence struct {
	Owner string // of a row of a user table; empty if it is unknown

	table  log.TableID
	fields []byte // see FORMAT.md
}

func (*Evidence) Error() string { return "a constraint is violated" }

// maxEvidenceValue bounds the encoding of a value, in bytes. Of a larger one, a prefix of its text is kept.
const maxEvidenceValue = 8 << 10

func (e *Evidence) add(part catalog.KeyPart, v datum.Value) {
	encoded := datum.AppendValue(nil, v)
	if len(encoded) > maxEvidenceValue {
		encoded = datum.AppendValue(nil, datum.TextOf(fmt.Sprintf("%.100s...", v.String())))
	}
	e.fields = binary.AppendUvarint(e.fields, uint64(part.Column))
	e.fields = codec.AppendBytes(codec.AppendBytes(e.fields, part.Expr), encoded)
}

func (e *Evidence) noteOwner(c *row.Column, v datum.Value) {
	if c.Name == catalog.UserColumn && v.Kind() == datum.Text {
		e.Owner = strings.Clone(v.Str())
	}
}

// KeyEvidence returns the evidence of the parts of k at places. values has one value for each part.
func KeyEvidence(t *catalog.Table, k *catalog.Key, places []int, values []datum.Value) *Evidence {
	e := &Evidence{table: t.ID}
	for i, p := range k.Parts {
		if p.Expr == nil {
			e.noteOwner(t.ColumnOf(p), values[i])
		}
	}
	for _, i := range places {
		e.add(k.Parts[i], values[i])
	}
	return e
}

// rowEvidence returns the evidence of a row in the newest schema. values is nil if the row is unknown.
func rowEvidence(t *catalog.Table, values []datum.Value) *Evidence {
	e := &Evidence{table: t.ID}
	for i, v := range values {
		c := &t.Schema().Columns[i]
		e.noteOwner(c, v)
		if !c.Hidden {
			e.add(catalog.KeyPart{Column: c.ID}, v)
		}
	}
	return e
}

// Append encodes e.
func (e *Evidence) Append(dst []byte) []byte {
	return codec.AppendBytes(binary.AppendUvarint(codec.AppendBytes(dst, e.Owner), uint64(e.table)), e.fields)
}

// DecodeEvidence reads the output of Append.
func DecodeEvidence(d *codec.Decoder) *Evidence {
	return &Evidence{Owner: string(d.Bytes()), table: log.TableID(d.Uint32()), fields: d.Bytes()}
}

// Disclosure is the part of an Evidence that a caller may read. It is a cause of the error.
type Disclosure struct {
	Catalog *catalog.Catalog
	Caller  identity.Caller

	Table   *catalog.Table // nil if the caller may not see the row
	Parts   []catalog.KeyPart
	Values  []datum.Value // one for each part
	Partial bool          // some parts are omitted

	// ByColumn is set if the caller has no SELECT privilege on the whole table.
	ByColumn bool

	cause error
}

func (d *Disclosure) Error() string { return d.cause.Error() }

func (d *Disclosure) Unwrap() error { return d.cause }

// Disclose adds a Disclosure to an error that has Evidence, unless it already has one. As in
// PostgreSQL, a caller who is subject to policies sees no values, and an expression requires SELECT
// on the whole table.
func Disclose(c *catalog.Catalog, caller identity.Caller, err error) error {
	e, found := errors.AsType[*Evidence](err)
	if _, done := errors.AsType[*Disclosure](err); done || !found {
		return err
	}
	p := problem.As(err)
	out := &Disclosure{Catalog: c, Caller: caller, cause: p.Err}
	if t := c.TableByID(e.table); t != nil && showsRowOf(c, caller, t, e) {
		if may, denied := authorize.For(c, caller).RequireSome(identity.Select, t); denied == nil {
			out.fill(t, may, e)
		}
	}
	return p.Because(out)
}

func showsRowOf(c *catalog.Catalog, caller identity.Caller, t *catalog.Table, e *Evidence) bool {
	ownRow := t.Kind == catalog.User && e.Owner != "" && e.Owner == caller.RowOwner()
	return authorize.For(c, caller).ShowsAllRows(t) || ownRow && !authorize.For(c, caller).HasPoliciesFor(t)
}

func (d *Disclosure) fill(t *catalog.Table, may *authorize.ColumnRights, e *Evidence) {
	d.Table, d.ByColumn = t, !may.HasAll(identity.Select)
	for in := (codec.Decoder{Src: e.fields}); len(in.Src) > 0 && !in.Bad; {
		part, readable := catalog.KeyPart{Column: in.Uint32()}, !d.ByColumn
		if encoded := in.Bytes(); len(encoded) > 0 {
			part.Expr = encoded
		} else {
			readable = t.Schema().ColumnByID(part.Column) >= 0 && may.Has(identity.Select, t.ColumnOf(part))
		}
		if v, _, err := datum.DecodeValue(in.Bytes()); err == nil && readable {
			d.Parts, d.Values = append(d.Parts, part), append(d.Values, v)
		} else {
			d.Partial = true
		}
	}
}
