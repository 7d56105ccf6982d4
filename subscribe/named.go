package subscribe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
)

// resolve completes q from the stored query that it names, and returns that query. It returns nil
// if there is none and the request creates one. It reveals the existence of a query only to its
// owner and to administrators.
func (s *store) resolve(q *Request, caller identity.Caller) (*storedQuery, error) {
	id := q.ID + q.Name // at most one is set
	if id == "" {
		return nil, nil //nolint:nilnil // as documented
	}
	anonymous := livequery.IsAnonymous(caller)
	if anonymous && q.Name != "" {
		return nil, problem.New(problem.Forbidden, "a live query with a name needs a user who has signed in").
			WithHint("sign in, or leave out the name and resume with from= and the last position")
	}
	if s == nil {
		return nil, errNotStored(id)
	}
	find := livequery.Find
	if q.SQL != "" {
		find = livequery.Own
	}
	row, err := s.find(func(v *materializer.View) (*materializer.KeyedRow, error) { return find(v, caller, id) })
	switch {
	case err != nil:
		return nil, err
	case row == nil && q.SQL != "":
		q.key = livequery.Key(caller.Name, q.Name)
		return nil, q.pinStart()
	case row == nil, anonymous && row.options.Named, q.SQL == "" && q.Name != "" && !row.options.Named:
		return nil, errNotStored(id)
	}
	if err := s.checkScope(caller, row); err != nil {
		return nil, err
	}
	q.key = row.key
	switch {
	case q.Name != "" && !row.options.Named:
		return nil, problem.New(problem.DuplicateLiveQuery, "the name %s is taken", q.Name).WithHint("choose another one")
	case q.SQL != "" && !row.matches(q) && !q.Replace:
		return nil, problem.New(problem.DuplicateLiveQuery, "another query is stored as %s", q.Name).
			WithHint("choose another name, give replace=true to store this query instead, or leave out sql to resume the stored one")
	case q.SQL != "" && !row.matches(q):
		return row, q.pinStart()
	}
	return row, row.applyTo(q)
}

// checkScope returns an error if the scope of the caller's token does not cover a stored query.
func (s *store) checkScope(caller identity.Caller, row *storedQuery) error {
	if caller.Login.Scope == nil {
		return nil
	}
	statement, err := s.registry.queries.parse(row.sql)
	if err != nil {
		return livequery.CheckScope(caller, "")
	}
	return livequery.CheckScope(caller, cmp.Or(statement.From.Table.Namespace, row.options.Namespace, catalog.DefaultNamespace))
}

func errNotStored(id string) error {
	return problem.New(problem.UnknownLiveQuery, "live query %q is not stored", id).WithHint("subscribe with sql and the last event's id")
}

// pinStart assigns a position to a new named query that starts without initial rows, so that it can
// be resumed immediately.
func (q *Request) pinStart() error {
	if q.From == nil && q.Since == nil && !q.Snapshot {
		return q.StartAt("latest")
	}
	return nil
}

// errConflict reports that the row of a stored query was changed concurrently. The request is
// retried.
var errConflict = errors.New("subscribe: the stored query has changed meanwhile")

// takeOver ends the open subscription to the stored query that q names. The new subscription starts
// at the old one's position, which may be later than the stored position.
func (s *store) takeOver(q *Request, row *storedQuery) {
	if row == nil || q.Name == "" {
		return
	}
	before := s.latest(q.key)
	if before == nil {
		return
	}
	before.endWithNotice(resumedElsewhere(q.Name))
	before.mu.Lock()
	row.mayChange = q.mark != 0 && (before.mu.running || before.mu.mark != q.mark)
	before.mu.Unlock()
	if at, _ := before.confirmed(); row.resumesHere && q.Ack != AckClient && !at.IsZero() && (row.position == nil || at.Covers(*row.position)) {
		q.From = &at
	}
}

func resumedElsewhere(id string) *problem.Error {
	return problem.New(problem.Cancelled, "live query %s was resumed elsewhere", id)
}

// claim records in the row that this node serves sub. A nil row means that the query is new. Of
// several concurrent requests for one query, one succeeds and the others fail with errConflict.
// Unnamed queries are written later, by run.
func (s *store) claim(ctx context.Context, sub *Subscription, row *storedQuery) error {
	q := &sub.request
	if s == nil || q.ID+q.Name == "" {
		return nil
	}
	var m mutation.Mutation
	var err error
	options := optionsOf(*q, s.registry.options.Node)
	switch {
	case row == nil:
		m, err = s.newRow(mutation.Insert, sub)
	case q.Replace:
		m, err = s.newRow(mutation.Upsert, sub)
		m.Version = row.version
	case !row.mayChange && reflect.DeepEqual(options, row.options):
		s.markStored(sub, row.delivered, row.version)
		return nil
	default:
		m, err = s.table.KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(sub.id)})
		m.Set = []mutation.Assignment{assignOptions(options)}
		m.Version = row.version
	}
	if err != nil {
		return err
	}
	var version int64
	if row == nil || q.Replace {
		version, err = s.writeNamed(ctx, sub, m)
	} else {
		version, err = s.writeRow(ctx, m)
	}
	if err != nil {
		return err
	}
	delivered := int64(0)
	if row != nil && !q.Replace {
		delivered = row.delivered
	}
	s.markStored(sub, delivered, version)
	return nil
}

// markStored records that sub has a row.
func (s *store) markStored(sub *Subscription, delivered, version int64) {
	s.setVersion(sub.id, version)
	sub.stored.Store(true)
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.mu.delivered = delivered
}

// writeRow writes one row, waits until this node has applied the write, and returns the row's new
// version. It returns errConflict if the row had changed.
func (s *store) writeRow(ctx context.Context, m mutation.Mutation) (int64, error) {
	m.Miss = mutation.Skip
	r, err := s.registry.options.Writer.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{m}})
	if err != nil {
		return 0, fmt.Errorf("write row of a live query: %w", err)
	}
	if err := s.registry.options.Log.Wait(ctx, r.Position); err != nil {
		return 0, err
	}
	if !r.Applied[0].Done {
		return 0, errConflict
	}
	return int64(r.Applied[0].Offset), nil
}

// conflictProblem converts errConflict to a user-facing error, and returns other errors unchanged.
func conflictProblem(err error, name string) error {
	if errors.Is(err, errConflict) {
		return problem.New(problem.Serialization, "live query %s is being changed by several clients at once", name).WithHint("try again")
	}
	return err
}
