package chat

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/link"
)

type row = map[string]any

// list is the result of an ordered live query.
type list struct {
	shown atomic.Pointer[[]row] // as of the last position
	rows  []row                 // with the events since then
}

// openList returns when the initial rows have arrived. It follows s in readers, and calls changed with each
// result unless that is nil.
func openList(ctx context.Context, readers *errgroup.Group, s *link.Subscription, changed func([]row)) (*list, error) {
	l, ready := new(list), make(chan struct{})
	readers.Go(func() error {
		for e, err := range s.Messages() {
			if err == nil {
				err = l.apply(e)
			}
			if ctx.Err() != nil {
				return nil
			} else if err != nil {
				return fmt.Errorf("a live query has ended: %w", err)
			}
			if e.Event != "ready" && e.Event != "progress" && e.Event != "consistent" {
				continue
			}
			rows := slices.Clone(l.rows)
			if l.shown.Swap(&rows) == nil {
				close(ready)
			}
			if changed != nil {
				changed(rows)
			}
		}
		return nil
	})
	select {
	case <-ready:
		return l, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *list) apply(e wire.LiveEvent) error {
	var data struct {
		Row, New row
		Index    int
		OldIndex int `json:"old_index"`
	}
	if err := json.Unmarshal(e.Data, &data); err != nil {
		return err
	}
	switch e.Event {
	case "reset":
		l.rows = nil
	case "row", "insert":
		l.rows = slices.Insert(l.rows, data.Index, data.Row)
	case "update":
		l.rows = slices.Insert(slices.Delete(l.rows, data.OldIndex, data.OldIndex+1), data.Index, data.New)
	case "delete":
		l.rows = slices.Delete(l.rows, data.Index, data.Index+1)
	}
	return nil
}

// compare returns an error unless the list has the rows of a query.
func (l *list) compare(ctx context.Context, c *link.Client, sql string, params ...any) error {
	results, err := c.Exec(ctx, sql, link.Params(params...), link.AtLeast("latest"))
	if err != nil {
		return err
	}
	var want []row
	for _, values := range results[0].Rows {
		r := row{}
		for i, c := range results[0].Columns {
			var value any
			if err := json.Unmarshal(values[i], &value); err != nil {
				return err
			}
			r[c.Name] = value
		}
		want = append(want, r)
	}
	if got := *l.shown.Load(); !slices.EqualFunc(got, want, func(a, b row) bool { return reflect.DeepEqual(a, b) }) {
		return fmt.Errorf("it shows %v in place of %v", got, want)
	}
	return nil
}
