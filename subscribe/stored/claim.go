package stored

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// ErrConflict reports that the row of a stored query was changed concurrently. The request is
// retried.
var ErrConflict = errors.New("subscribe: the stored query has changed meanwhile")

// MaxAttempts limits the attempts of a request when the same stored query is changed concurrently.
const MaxAttempts = 5

// Retry calls f until it does not return ErrConflict, at most MaxAttempts times.
func Retry(f func() error) error {
	err := ErrConflict
	for attempt := 0; errors.Is(err, ErrConflict) && attempt < MaxAttempts; attempt++ {
		err = f()
	}
	return err
}

// Claim is a request to serve a query by its name or ID.
type Claim struct {
	Row       *Row // as the request has read it; nil: the query is new
	Replace   bool // Row is of another query
	MayChange bool // the previous subscription may have stored a reset since Row was read
	MaxStored int  // number of named queries that the owner may store; 0: the default
	Admin     bool // the owner is limited only by an explicit MaxStored
}

// Claim records in the row that this node serves e. Of several concurrent claims of one query, one
// succeeds and the others fail with ErrConflict.
func (e *Entry) Claim(ctx context.Context, c Claim) error {
	var err error
	s, delivered := e.store, int64(0)
	switch options := e.options(); {
	case c.Row == nil || c.Replace:
		err = s.writeNamed(ctx, e, c)
	case c.MayChange || !reflect.DeepEqual(options, c.Row.Options):
		delivered, err = c.Row.delivered, s.patch(ctx, c.Row, assignOptions(options))
	default:
		delivered = c.Row.delivered
		s.setVersion(e.Key, c.Row.version)
	}
	if err != nil {
		return err
	}
	e.stored.Store(true)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.delivered = delivered
	return nil
}

// IncludeDelivered counts the rows that e has sent but not yet stored.
func (r *Row) IncludeDelivered(e *Entry) {
	_, delivered := e.Confirmed()
	r.delivered = max(r.delivered, delivered)
}

// SetPosition stores a position. It returns ErrConflict if the row has changed since it was read.
func (s *Store) SetPosition(ctx context.Context, row *Row, p log.Position) error {
	return s.patch(ctx, row, assignPosition(p))
}

// Verify returns ErrConflict if the row has changed, even if this node had not applied the change.
func (s *Store) Verify(ctx context.Context, row *Row) error {
	return s.patch(ctx, row, assignOptions(row.Options))
}

// patch updates columns of a named query's row. It returns ErrConflict if the row has changed since
// it was read.
func (s *Store) patch(ctx context.Context, row *Row, set ...mutation.Assignment) error {
	m, err := s.table.KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(row.Key)})
	if err != nil {
		return err
	}
	m.Set, m.Version = set, row.version
	version, err := s.writeRow(ctx, m)
	if err == nil {
		s.setVersion(row.Key, version)
	}
	return err
}

// writeRow writes one row, waits until this node has applied the write, and returns the row's new
// version. It returns ErrConflict if the row had changed.
func (s *Store) writeRow(ctx context.Context, m mutation.Mutation) (int64, error) {
	m.Miss = mutation.Skip
	r, err := s.options.Writer.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{m}})
	if err != nil {
		return 0, fmt.Errorf("write row of a live query: %w", err)
	}
	if err := s.options.Log.Wait(ctx, r.Position); err != nil {
		return 0, err
	}
	if !r.Applied[0].Done {
		return 0, ErrConflict
	}
	return int64(r.Applied[0].Offset), nil
}

// A user without a limit on live queries may store defaultStored named queries, with a total of
// storedBytes of text and parameters. A limit above defaultStored raises both values.
const (
	defaultStored = 1000
	storedBytes   = 16 << 20
)

// writeNamed writes the whole row of a named live query. It fails if the
// owner would exceed the quota. Concurrent requests, including those on other nodes, can all pass
// the first check, so a new row is checked again and is removed if it exceeds the quota.
func (s *Store) writeNamed(ctx context.Context, entry *Entry, c Claim) error {
	op := mutation.Insert
	if c.Row != nil {
		op = mutation.Upsert
	}
	m, err := s.newRow(op, entry)
	if err != nil {
		return err
	}
	if c.Row != nil {
		m.Version = c.Row.version
	}
	if err := s.checkQuota(entry, c); err != nil {
		return err
	}
	version, err := s.writeRow(ctx, m)
	if err != nil {
		return err
	}
	var refusal error
	if c.Row == nil {
		refusal = s.checkQuota(entry, c)
	}
	if refusal == nil {
		s.setVersion(entry.Key, version)
		return nil
	}
	if m, err = s.table.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(entry.Key)}); err == nil {
		m.Version = version
		_, err = s.writeRow(context.WithoutCancel(ctx), m)
	}
	return errors.Join(refusal, err)
}

// checkQuota fails if the named live queries of entry's owner, including entry, exceed the limits.
func (s *Store) checkQuota(entry *Entry, c Claim) error {
	if c.Admin && c.MaxStored == 0 {
		return nil
	}
	count, bytes, err := s.quotaUsage(entry)
	if err != nil {
		return err
	}
	most := cmp.Or(c.MaxStored, defaultStored)
	mostBytes := max(most, defaultStored) * storedBytes / defaultStored
	const hint = "remove one with KILL LIVE QUERY, or ask an administrator for more: ALTER USER ... SET (live_queries = ...)"
	switch {
	case count >= most:
		return problem.New(problem.RateLimited, "too many live queries: the user %q may store %d with a name", entry.Owner, most).WithHint(hint)
	case bytes+len(entry.SQL)+len(entry.options().encode()) > mostBytes:
		return problem.New(problem.RateLimited, "the named live queries of the user %q may take %d bytes", entry.Owner, mostBytes).WithHint(hint)
	}
	return nil
}

// quotaUsage returns the number and size of the other named live queries of entry's owner.
func (s *Store) quotaUsage(entry *Entry) (count, bytes int, err error) {
	var keys storage.Range
	if prefix := livequery.Key(entry.Owner, ""); prefix != "" {
		if keys.Start, err = row.EncodeKey(nil, []datum.Value{datum.TextOf(prefix)}); err != nil {
			return 0, 0, err
		}
		// no name begins with a tilde or a later character
		if keys.End, err = row.EncodeKey(nil, []datum.Value{datum.TextOf(prefix + "~")}); err != nil {
			return 0, 0, err
		}
	}
	err = s.scan(keys, func(r materializer.KeyedRow) error {
		if r.Row.Column(columnOwner).Str() != entry.Owner || r.Row.Column(columnID).Str() == entry.Key {
			return nil
		}
		options := r.Row.Column(columnOptions).Str()
		if o, err := decodeOptions(options); err == nil && o.Named {
			count, bytes = count+1, bytes+len(r.Row.Column(columnSQL).Str())+len(options)
		}
		return nil
	})
	return count, bytes, err
}
