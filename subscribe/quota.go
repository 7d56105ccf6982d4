package subscribe

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// A user without a limit on live queries may store defaultStored named queries, with a total of
// storedBytes of text and parameters. A limit above defaultStored raises both values.
const (
	defaultStored = 1000
	storedBytes   = 16 << 20
)

// writeNamed writes the whole row of a named live query and returns its version. It fails if the
// owner would exceed the quota. Concurrent requests, including those on other nodes, can all pass
// the first check, so a new row is checked again and is removed if it exceeds the quota.
func (s *store) writeNamed(ctx context.Context, sub *Subscription, m mutation.Mutation) (int64, error) {
	if err := s.checkQuota(sub); err != nil {
		return 0, err
	}
	version, err := s.writeRow(ctx, m)
	if err != nil || m.Op != mutation.Insert {
		return version, err
	}
	refusal := s.checkQuota(sub)
	if refusal == nil {
		return version, nil
	}
	if m, err = s.table.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(sub.id)}); err == nil {
		m.Version = version
		_, err = s.writeRow(context.WithoutCancel(ctx), m)
	}
	return 0, errors.Join(refusal, err)
}

// checkQuota fails if the named live queries of sub's owner, including sub, exceed the limits. An
// administrator is limited only if a limit was set explicitly.
func (s *store) checkQuota(sub *Subscription) error {
	if sub.visibility.Load().caller.Admin && sub.request.MaxStored == 0 {
		return nil
	}
	count, bytes, err := s.quotaUsage(sub)
	if err != nil {
		return err
	}
	most := cmp.Or(sub.request.MaxStored, defaultStored)
	mostBytes := max(most, defaultStored) * storedBytes / defaultStored
	const hint = "remove one with KILL LIVE QUERY, or ask an administrator for more: ALTER USER ... SET (live_queries = ...)"
	switch {
	case count >= most:
		return problem.New(problem.RateLimited, "too many live queries: the user %q may store %d with a name", sub.owner, most).WithHint(hint)
	case bytes+len(sub.request.SQL)+len(encodeOptions(sub.request, s.registry.options.Node)) > mostBytes:
		return problem.New(problem.RateLimited, "the named live queries of the user %q may take %d bytes", sub.owner, mostBytes).WithHint(hint)
	}
	return nil
}

// quotaUsage returns the number and size of the other named live queries of sub's owner.
func (s *store) quotaUsage(sub *Subscription) (count, bytes int, err error) {
	view, err := s.registry.options.Materializer.View()
	if err != nil {
		return 0, 0, fmt.Errorf("open view: %w", err)
	}
	defer view.Close()
	var keys storage.Range
	if prefix := livequery.Key(sub.owner, ""); prefix != "" {
		if keys.Start, err = row.EncodeKey(nil, []datum.Value{datum.TextOf(prefix)}); err != nil {
			return 0, 0, err
		}
		// no name begins with a tilde or a later character
		if keys.End, err = row.EncodeKey(nil, []datum.Value{datum.TextOf(prefix + "~")}); err != nil {
			return 0, 0, err
		}
	}
	for r, err := range view.Scan(s.table, 0, keys) {
		if err != nil {
			return 0, 0, fmt.Errorf("read stored live queries: %w", err)
		}
		if r.Row.Column(columnOwner).Str() != sub.owner || r.Row.Column(columnID).Str() == sub.id {
			continue
		}
		options := r.Row.Column(columnOptions).Str()
		if o, err := decodeOptions(options); err == nil && o.Named {
			count, bytes = count+1, bytes+len(r.Row.Column(columnSQL).Str())+len(options)
		}
	}
	return count, bytes, nil
}
