package materializer

import (
	"errors"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

func TestResultRoundTrip(t *testing.T) {
	p := problem.New(problem.DuplicateKey, "message").WithHint("hint")
	_, err := decodeResult(appendRefused(nil, p, &rejection.Refusal{Mutation: 3, Key: "(1)", Version: mutation.AnyVersion}))
	var r *rejection.Refusal
	if got := problem.As(err); got == nil || got.Code != p.Code || got.Message != p.Message || got.Hint != p.Hint ||
		!errors.As(err, &r) || *r != (rejection.Refusal{Mutation: 3, Key: "(1)", Version: mutation.AnyVersion}) {
		t.Errorf("got %v %+v", err, r)
	}
	for _, raw := range [][]byte{nil, {resultFormat}, {resultFormat, 9}, {2, resultApplied}, {resultFormat, resultApplied, 1, 1, 0, 0, 0}} {
		if _, err := decodeResult(raw); !errors.Is(err, row.ErrDamaged) {
			t.Errorf("%x: %v", raw, err)
		}
	}
}

func FuzzDecodeResult(f *testing.F) {
	f.Add(appendRefused(nil, problem.New(problem.NotNull, "m"), &rejection.Refusal{}))
	f.Add(appendResult(nil, resultReplayed, 1, 2, appendApplied(nil, []mutation.Applied{{}, {Done: true, Offset: 5}})))
	f.Fuzz(func(_ *testing.T, raw []byte) { _, _ = decodeResult(raw) })
}

func FuzzDecodeState(f *testing.F) {
	f.Add(row.AppendStored(nil, 1, 2, []byte{1, 1}), appendCheckpoint(nil, checkpoint{group: 1}), appendReply(nil, reply{}))
	f.Fuzz(func(_ *testing.T, state, cp, r []byte) {
		_, _, _ = row.DecodeStored(state)
		_, _ = decodeCheckpoint(cp)
		_, _ = decodeReply(r)
		_, _ = decodeBounds(r)
		_, _ = decodeEnd(r)
	})
}
