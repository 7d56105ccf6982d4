package job

import "testing"

func TestSoonIsDeferredToTheHolder(t *testing.T) {
	t.Parallel()
	var locks TableLocks
	calls := 0
	for range 2 { // the second holder must not repeat the call
		err := locks.With(t.Context(), 1, func() error {
			if calls > 0 {
				return nil
			}
			err := locks.Soon(1, func() error { calls++; return nil })
			if calls != 0 {
				t.Error("it was called while the lock was held")
			}
			return err
		})
		if err != nil || calls != 1 {
			t.Fatalf("%d calls, %v", calls, err)
		}
	}
}
