package rowjson

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Mode is the operation that is applied to each row.
type Mode string

// The modes.
const (
	Insert Mode = "insert" // the keys must not exist
	Upsert Mode = "upsert" // writes whole rows, whether or not the keys exist
	Patch  Mode = "patch"  // updates the given columns of existing rows
	Delete Mode = "delete" // deletes the given keys, which must exist
)

// AccessOf lists all privileges that each mode requires on the table. They match those of the
// equivalent SQL statements.
var AccessOf = map[Mode]identity.Access{
	Insert: identity.Insert,
	Upsert: identity.Insert | identity.Update,
	Patch:  identity.Update,
	Delete: identity.Delete,
}

// ParseMode parses the name of a mode. The empty string means Insert.
func ParseMode(s string) (Mode, error) {
	switch m := Mode(s); m {
	case "":
		return Insert, nil
	case Insert, Upsert, Patch, Delete:
		return m, nil
	}
	p := problem.New(problem.BadRequest, "mode is insert, upsert, patch or delete")
	if near := suggest.Closest(s, []string{"insert", "upsert", "patch", "delete"}); near != "" {
		return "", p.WithHint("did you mean %s?", near)
	}
	return "", p
}

// Drafter converts the JSON rows of one request to mutations. It is not safe for concurrent use.
type Drafter struct {
	Table *catalog.Table
	Mode  Mode
	Cond  Precondition // applies to each row

	// Rest returns an object with the columns that a row may omit because they come from another
	// source. It is called when a row lacks part of its key. It may be nil.
	Rest func() ([]byte, error)

	// Locate returns the stored key of the row that has values in the columns at some places, or nil if there
	// is none. user is NULL unless the row names one. Locate may be nil.
	Locate func(user datum.Value, places []int, values []datum.Value) ([]datum.Value, error)

	// Columns restricts the columns that rows may write. It is nil if the caller's privileges cover
	// the whole table.
	Columns *authorize.ColumnRights

	// Keep lists the positions of columns that an upsert leaves unchanged. If there are any, the row
	// must exist.
	Keep []int

	decoder   *decoder
	drafter   *drafting.Drafter
	migration *migration // nil unless Migrate was called
}

// NewDrafter returns a Drafter that writes to t on behalf of caller. now is the value of now() in
// column defaults, in microseconds.
func NewDrafter(t *catalog.Table, caller identity.Caller, now int64, ids *drafting.IDs, mode Mode, cond Precondition) *Drafter {
	return &Drafter{
		Table: t, Mode: mode, Cond: cond, decoder: newDecoder(t, caller.AllRows), drafter: drafting.NewDrafter(t, caller, now, ids).PostponeCalls(),
	}
}

// SpreadTo sets the partition for rows without a key.
func (d *Drafter) SpreadTo(partition int32) { d.drafter.SpreadTo(log.PartitionID(partition)) }

// Read sets the format options of the rows.
func (d *Drafter) Read(o *tabular.Options) {
	d.decoder.lenient = o.Lenient
	d.decoder.spell(o.Spelling)
}

// Request returns a description of the operation on table, which is part of the fingerprint of an
// idempotent request.
func (d *Drafter) Request(table log.TableID) string {
	spelling := ""
	if s := d.decoder.spelling; s != (tabular.Spelling{}) {
		spelling = fmt.Sprint("/", s)
	}
	return spelling + strings.Join([]string{
		strconv.FormatUint(uint64(table), 10), string(d.Mode), strconv.FormatInt(d.Cond.Version, 10),
		strconv.FormatBool(d.Cond.Exists), strconv.FormatBool(d.Cond.Absent),
	}, "/")
}

// End returns the length of the JSON row at the start of text. It returns 0 if the row does not end
// in text or needs the slow path. Finding the end also decodes the row, so the next call of Draft
// for this row does not decode it again.
func (d *Drafter) End(text []byte) int {
	n := d.decoder.scan(text)
	d.decoder.read = text[:n]
	return n
}

// Draft returns the mutation for one JSON row. conditional reports whether the row or the request
// has a precondition.
func (d *Drafter) Draft(raw []byte) (m mutation.Mutation, conditional bool, err error) {
	if err := d.decode(raw); err != nil {
		return m, false, err
	}
	if err := cmp.Or(d.followFormerKey(), d.followFoldedKey()); err != nil {
		return m, false, err
	}
	cond, err := d.precondition()
	if err != nil {
		return m, false, err
	}
	if cond.Given() && d.Table.Kind == catalog.Stream {
		return m, false, problem.New(problem.Unsupported, "%s is a stream: its keys are not unique, so a precondition cannot be checked", d.Table.QualifiedName()).
			WithHint("an Idempotency-Key keeps a repeated request from adding rows twice; a shared table has unique keys")
	}
	if cond.Given() && d.Table.Kind == catalog.Events && d.Mode != Delete {
		return m, false, problem.New(problem.Unsupported, "%s is an event table, which takes no precondition", d.Table.QualifiedName()).
			WithHint("give the event the version that it must get")
	}
	if err := d.checkColumns(cond); err != nil {
		return m, false, err
	}
	if m, err = d.mutation(cond); err != nil {
		return mutation.Mutation{}, false, err
	}
	m.Version = cond.Version
	return m, cond.Given(), nil
}

// Fault returns the error of Draft if the row has caused it. Otherwise it returns nil, and the row must
// not be put aside.
func Fault(err error) *problem.Error {
	if errors.Is(err, drafting.ErrNoNumber) {
		return nil
	}
	return problem.As(err)
}

// decode reads a row into the decoder.
func (d *Drafter) decode(raw []byte) error {
	if d.migration != nil {
		return d.decodeEarlier(raw)
	}
	if err := d.decoder.decode(raw); err != nil {
		return err
	}
	return d.complete(d.decoder)
}

// complete calls Rest if the decoded row lacks part of its key.
func (d *Drafter) complete(decoded *decoder) error {
	if d.Rest == nil || !decoded.lacksKey() {
		return nil
	}
	rest, err := d.Rest()
	if err != nil || rest == nil {
		return err
	}
	return decoded.fill(rest)
}

// precondition returns the precondition of the decoded row.
func (d *Drafter) precondition() (Precondition, error) {
	if d.decoder.version == nil {
		return d.Cond, nil
	}
	if d.Cond.Given() {
		return d.Cond, problem.New(problem.BadRequest, "the row has a %s and the request an If-Match or If-None-Match", VersionMember).
			WithHint("say it once")
	}
	return parseVersionMember(d.decoder.version, d.Mode)
}

// checkColumns checks the decoded row against the caller's column privileges. An upsert replaces
// the whole row, so it also updates the columns that it omits.
func (d *Drafter) checkColumns(cond Precondition) error {
	if d.Columns == nil {
		return nil
	}
	schema := d.Table.Schema()
	for i, given := range d.decoder.set {
		if given && (d.Mode == Insert || d.Mode == Upsert) {
			if err := d.Columns.Require(identity.Insert, &schema.Columns[i]); err != nil {
				return err
			}
		}
		if _, isKey := keyPlace(schema, i); !isKey && (d.Mode == Patch && given || d.Mode == Upsert && !cond.Absent && !schema.Columns[i].Hidden) {
			if err := d.Columns.Require(identity.Update, &schema.Columns[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Drafter) mutation(cond Precondition) (mutation.Mutation, error) {
	values, set := d.decoder.values, d.decoder.set
	switch d.Mode {
	case Patch:
		d.decoder.keep() // the mutation retains the values
		return d.drafter.Patch(values, set)
	case Delete:
		if err := d.keyOnly(); err != nil {
			return mutation.Mutation{}, err
		}
		return d.drafter.Remove(values, set)
	case Insert, Upsert:
	}
	return d.put(cond, values, set)
}

func (d *Drafter) put(cond Precondition, values []datum.Value, set []bool) (mutation.Mutation, error) {
	op := mutation.Upsert
	if d.Mode == Insert || cond.Absent {
		op = mutation.Insert
	}
	if len(d.Keep) > 0 || cond.Exists && d.drafter.Postpones(set) {
		if op == mutation.Insert {
			return mutation.Mutation{}, problem.New(problem.InvalidValue, "a new row has no stored values to keep")
		}
		return d.drafter.Replace(values, set, d.Keep)
	}
	m, row, err := d.drafter.Put(op, values, set)
	if err == nil && cond.Exists {
		m = d.replacement(m, row)
	}
	return m, err
}

// replacement converts the upsert of a row to a patch of all its columns, which requires the row to
// exist.
func (d *Drafter) replacement(m mutation.Mutation, row []datum.Value) mutation.Mutation {
	schema := d.Table.Schema()
	key := make(map[int]bool, len(schema.Key))
	for _, i := range schema.Key {
		key[i] = true
	}
	m.Op, m.Row = mutation.Patch, nil
	for i := range schema.Columns {
		if !key[i] {
			m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: row[i].Clone()}})
		}
	}
	return m
}

// keyOnly rejects non-key columns in a row to delete. The user might expect them to act as a
// condition, which they do not.
func (d *Drafter) keyOnly() error {
	schema := d.Table.Schema()
	for i, given := range d.decoder.set {
		if !given {
			continue
		}
		if _, ok := keyPlace(schema, i); !ok {
			return problem.New(problem.BadRequest, "mode delete takes key columns alone, %q is none", schema.Columns[i].Name)
		}
	}
	return nil
}

func keyPlace(s *row.Schema, column int) (int, bool) {
	for place, i := range s.Key {
		if i == column {
			return place, true
		}
	}
	return 0, false
}
