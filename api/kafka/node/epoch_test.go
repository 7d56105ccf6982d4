package node

import "testing"

func TestTermAfterRestore(t *testing.T) {
	t.Parallel()
	for _, term := range []uint64{0, 1, 1<<eraBits - 1, 1 << eraBits, 5<<eraBits + 7} {
		if got := TermAfterRestore(term); got < term+1 || Era(int32(got)) != Era(int32(term))+1 {
			t.Errorf("term %d: %d", term, got)
		}
	}
	const last = uint64(lastEra) << eraBits
	if got := TermAfterRestore(last); got != last {
		t.Errorf("an epoch has no room for term %d", got)
	}
}
