package connectordef

import (
	"encoding/json"
	"iter"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Item identifies a row of catalog.SystemProgress, whose value is JSON.
type Item struct {
	Table     log.TableID // whose Raft group has the row, or 0 for the first group
	Connector uint32
	Name      string
}

// The columns of catalog.SystemProgress that follow the key.
const (
	turnColumn = iota + 3
	valueColumn
)

// PositionItem returns the row that says how much of its source a connector has applied. Its column turn
// orders the writes of the connector, and excludes those of its earlier runs.
func (c *Connector) PositionItem() Item {
	i := Item{Connector: c.ID, Name: "position"}
	if c.Kind == catalog.MirrorObject {
		i.Table = c.Uses[0].Table
	}
	return i
}

// FenceItem returns the row whose turn excludes the writes of a subscription's earlier runs that have no position.
func (c *Connector) FenceItem() Item { return Item{Connector: c.ID, Name: "fence"} }

// TurnItems returns the rows whose turns a new run or a statement takes.
func (c *Connector) TurnItems() []Item {
	if c.Kind == catalog.SubscriptionObject {
		return []Item{c.PositionItem(), c.FenceItem()}
	}
	return []Item{c.PositionItem()}
}

func (i Item) key() []datum.Value {
	return []datum.Value{datum.IntOf(datum.BigInt, int64(i.Table)), datum.IntOf(datum.BigInt, int64(i.Connector)), datum.TextOf(i.Name)}
}

// Read decodes the value of the row, unless there is none.
func (i Item) Read(v *materializer.View, into any) error {
	m, err := i.Remove(v.Catalog())
	if err != nil {
		return err
	}
	r, err := v.Row(v.Catalog().TableByID(catalog.SystemProgress), m.Partition.ID, m.Key)
	if problem.Is(err, problem.KeyNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return json.Unmarshal([]byte(r.Row.Column(valueColumn).Str()), into)
}

// Put returns the mutation that stores a value.
func (i Item) Put(c *catalog.Catalog, value any) (mutation.Mutation, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return mutation.Mutation{}, err
	}
	return c.TableByID(catalog.SystemProgress).RowMutation(mutation.Upsert, append(i.key(), datum.IntOf(datum.BigInt, 0), datum.TextOf(string(encoded))))
}

// Remove returns the mutation that removes the row if it exists.
func (i Item) Remove(c *catalog.Catalog) (mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemProgress).KeyMutation(mutation.Remove, i.key())
	m.Miss = mutation.Skip
	return m, err
}

// Claim returns the mutations that set the turn of the row, and create it with the value null if necessary.
func (i Item) Claim(c *catalog.Catalog, turn int64) ([]mutation.Mutation, error) {
	create, err := i.Put(c, nil)
	if err != nil {
		return nil, err
	}
	create.Op, create.Miss = mutation.Insert, mutation.Skip
	set, err := i.patch(c, turn)
	return []mutation.Mutation{create, set}, err
}

// Advance returns the mutation that stores a value and the next turn. It rejects its batch unless the
// row has the given turn.
func (i Item) Advance(c *catalog.Catalog, turn int64, value any) (mutation.Mutation, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return mutation.Mutation{}, err
	}
	m, err := i.patch(c, turn+1)
	m.Set = append(m.Set, mutation.Assignment{Column: valueColumn, Expr: expr.Literal{Value: datum.TextOf(string(encoded))}})
	m.Where = hasTurn(turn)
	return m, err
}

// Check returns the mutation that rejects its batch unless the row has a turn.
func (i Item) Check(c *catalog.Catalog, turn int64) (mutation.Mutation, error) {
	m, err := i.patch(c, turn)
	m.Where = hasTurn(turn)
	return m, err
}

func hasTurn(turn int64) expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: "turn"}, R: expr.Literal{Value: datum.IntOf(datum.BigInt, turn)}}
}

func (i Item) patch(c *catalog.Catalog, turn int64) (mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemProgress).KeyMutation(mutation.Patch, i.key())
	m.Set = []mutation.Assignment{{Column: turnColumn, Expr: expr.Literal{Value: datum.IntOf(datum.BigInt, turn)}}}
	return m, err
}

// Items yields the rows of all connectors in the Raft groups that v serves.
func Items(v *materializer.View) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		t := v.Catalog().TableByID(catalog.SystemProgress)
		for p := range log.PartitionID(t.Partitions) {
			if !v.Served().Has(log.GroupID(p + 1)) {
				continue
			}
			for r, err := range v.Scan(t, p, storage.Range{}) {
				var i Item
				if err == nil {
					i = Item{log.TableID(r.Row.Column(0).Int()), uint32(r.Row.Column(1).Int()), strings.Clone(r.Row.Column(2).Str())}
				}
				if !yield(i, err) {
					return
				}
			}
		}
	}
}
