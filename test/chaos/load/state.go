package load

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/history"
)

// Rows holds the rows of a table on one node.
type Rows struct {
	Values map[string]string // by key
	Ends   map[int32]int64   // offset after the last change, by partition
}

// ReadTable reads all rows from one node, at a position that covers all acknowledged writes.
func (l *Load) ReadTable(ctx context.Context, node int, table string) (Rows, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	body := marshal(wire.SQLRequest{
		SQL: fmt.Sprintf("SELECT *, _partition, _offset FROM %s", l.table(table)), AtLeast: l.board.read(),
	})
	var reply wire.SQLReply
	err := l.targets[node].client.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), nil, &reply)
	if err != nil {
		return Rows{}, fmt.Errorf("read %s at node %d: %w", table, l.targets[node].ID, err)
	}
	rows := Rows{Values: map[string]string{}, Ends: map[int32]int64{}}
	for p := range int32(partitions) {
		rows.Ends[p] = 0
	}
	for _, row := range reply.Results[0].Rows {
		if err := rows.add(row); err != nil {
			return Rows{}, fmt.Errorf("read %s at node %d: %w", table, l.targets[node].ID, err)
		}
	}
	return rows, nil
}

// add adds a row with the columns ID, value, partition and offset.
func (r *Rows) add(row []json.RawMessage) error {
	key, value := text(row[0]), text(row[1])
	if _, twice := r.Values[key]; twice {
		return fmt.Errorf("row %s twice", key)
	}
	r.Values[key] = value
	p, err := strconv.ParseInt(string(row[2]), 10, 32)
	if err != nil {
		return err
	}
	offset, err := strconv.ParseInt(string(row[3]), 10, 64)
	if err != nil {
		return err
	}
	r.Ends[int32(p)] = max(r.Ends[int32(p)], offset+1)
	return nil
}

// text formats a JSON value for the history. Strings are unquoted, and numbers are unchanged.
func text(raw json.RawMessage) string {
	var s string
	if json.Unmarshal(raw, &s) == nil {
		return s
	}
	return string(raw)
}

// Tables returns the names of the tables of a load.
func Tables() []string { return []string{history.Events, history.Registers, history.Counters} }
