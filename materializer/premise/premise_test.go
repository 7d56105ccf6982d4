package premise

import (
	"context"
	"errors"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// belief can be checked in the second group.
type belief struct {
	holds bool
	asked int
}

func (b *belief) Check(in log.GroupID) (mutation.Mutation, bool) {
	return mutation.Mutation{Op: mutation.Check}, in == 2
}

func (b *belief) Holds(context.Context) (bool, error) {
	b.asked++
	return b.holds, nil
}

func TestBatchCarriesItsPremisesOrWaitsForThem(t *testing.T) {
	conflictAt := func(i int) error {
		return problem.New(problem.VersionConflict, "changed").Because(&rejection.Refusal{Mutation: i})
	}
	own := conflictAt(0)
	for name, test := range map[string]struct {
		group             log.GroupID
		key               string
		holds             bool
		outcome, want     error
		sent, asked, kept int
	}{
		"checked":           {group: 2, sent: 2},
		"the check fails":   {group: 2, outcome: conflictAt(1), want: ErrRefuted, sent: 2},
		"a row fails first": {group: 2, outcome: own, want: own, sent: 2, kept: 1},
		"another group":     {group: 1, holds: true, sent: 1, asked: 1},
		"refuted before":    {group: 1, want: ErrRefuted, asked: 1},
		"with a key":        {group: 2, key: "k", sent: 2},
	} {
		ctx, s := Collect(t.Context())
		p, sent := &belief{holds: test.holds}, 0
		s.Add(p)
		s.Add(p)
		b := &mutation.Batch{Mutations: make([]mutation.Mutation, 1), IdempotencyKey: test.key, Authorize: func(context.Context) error { return nil }}
		err := Of(ctx, b).Write(ctx, b, test.group, func(b *mutation.Batch) error {
			sent = len(b.Mutations)
			return test.outcome
		})
		if !errors.Is(err, test.want) || sent != test.sent || p.asked != test.asked || len(s.all) != test.kept {
			t.Errorf("%s: %d mutations, %d questions, %d premises left, error %v", name, sent, p.asked, len(s.all), err)
		}
	}
}
