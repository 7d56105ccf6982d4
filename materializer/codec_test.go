package materializer

import (
	"testing"

	"kalamlog.dev/kalam/materializer/row"
)

func FuzzDecodeState(f *testing.F) {
	f.Add(row.AppendStored(nil, 1, 2, []byte{1, 1}), appendCheckpoint(nil, checkpoint{group: 1}), []byte{1})
	f.Fuzz(func(_ *testing.T, state, cp, r []byte) {
		_, _, _ = row.DecodeStored(state)
		_, _ = decodeCheckpoint(cp)
		_, _ = decodeEnd(r)
	})
}
