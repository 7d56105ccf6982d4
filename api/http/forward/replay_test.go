package forward

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestAnotherAttemptReadsTheWholeBody(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("0123456789", maxReplay/5)
	for _, consumed := range []int64{0, 7, maxReplay, maxReplay + 1} {
		in := strings.NewReader(text)
		body := &replay{in: in}
		first := body.local()
		if _, err := io.CopyN(io.Discard, first, consumed); err != nil {
			t.Fatal(err)
		}
		second, err := body.restart(in)
		if consumed > maxReplay {
			if !errors.Is(err, errConsumed) {
				t.Errorf("after %d bytes, restart returns %v", consumed, err)
			}
			continue
		}
		if _, err := first.Read(make([]byte, 1)); !errors.Is(err, errStopped) {
			t.Errorf("the first attempt still reads: %v", err)
		}
		if got, err := io.ReadAll(second); err != nil || string(got) != text {
			t.Errorf("after %d bytes, the second attempt reads %d of %d: %v", consumed, len(got), len(text), err)
		}
	}
}
