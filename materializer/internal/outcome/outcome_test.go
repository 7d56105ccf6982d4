package outcome

import (
	"errors"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

func TestResultRoundTrip(t *testing.T) {
	p := problem.New(problem.DuplicateKey, "message").WithHint("hint")
	_, err := Decode(AppendRefused(nil, p, &rejection.Refusal{Mutation: 3, Key: "(1)", Version: mutation.AnyVersion}))
	var r *rejection.Refusal
	if got := problem.As(err); got == nil || got.Code != p.Code || got.Message != p.Message || got.Hint != p.Hint ||
		!errors.As(err, &r) || *r != (rejection.Refusal{Mutation: 3, Key: "(1)", Version: mutation.AnyVersion}) {
		t.Errorf("got %v %+v", err, r)
	}
	for _, raw := range [][]byte{nil, {resultFormat}, {resultFormat, 9}, {2, KindApplied}, {resultFormat, KindApplied, 1, 1, 0, 0, 0}} {
		if _, err := Decode(raw); !errors.Is(err, row.ErrDamaged) {
			t.Errorf("%x: %v", raw, err)
		}
	}
}

func FuzzDecodeResult(f *testing.F) {
	f.Add(AppendRefused(nil, problem.New(problem.NotNull, "m"), &rejection.Refusal{}))
	f.Add(Append(nil, KindReplayed, 1, 2, AppendApplied(nil, []mutation.Applied{{}, {Done: true, Offset: 5}})))
	f.Fuzz(func(_ *testing.T, raw []byte) { _, _ = Decode(raw) })
}

func TestAppliedCodec(t *testing.T) {
	p := func(table log.TableID, id log.PartitionID, o log.Offset) mutation.Applied {
		return mutation.Applied{Done: true, Partition: log.Partition{Table: table, ID: id}, Offset: o}
	}
	for _, applied := range [][]mutation.Applied{
		nil, {{}}, {p(1, 0, 5)}, {p(1, 0, 5), p(1, 0, 6), {}, p(1, 1, 0), p(1, 0, 7), p(2, 0, 1), {}, {}},
	} {
		d := codec.Decoder{Src: AppendApplied(nil, applied)}
		if got := decodeApplied(&d); d.Bad || !slices.Equal(got, applied) {
			t.Errorf("%v came back as %v", applied, got)
		}
	}
}
