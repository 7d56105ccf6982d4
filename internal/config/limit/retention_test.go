package limit

import (
	"reflect"
	"testing"
)

// TestRetentionOr sets each field in turn, so that a new one cannot be forgotten.
func TestRetentionOr(t *testing.T) {
	t.Parallel()
	for i := range reflect.TypeFor[Retention]().NumField() {
		var own, next Retention
		reflect.ValueOf(&own).Elem().Field(i).SetInt(1)
		reflect.ValueOf(&next).Elem().Field(i).SetInt(2)
		name := reflect.TypeFor[Retention]().Field(i).Name
		if got := own.Or(next); got != own {
			t.Errorf("%s: the table's is not taken: %+v", name, got)
		}
		if got := (Retention{}).Or(next); got != next {
			t.Errorf("%s: the server's is not taken: %+v", name, got)
		}
	}
}

func TestSetting(t *testing.T) {
	t.Parallel()
	for _, l := range []Bytes{1, 1 << 40, Unlimited} {
		if got := OfSetting[Bytes](Setting(l)); got != l {
			t.Errorf("%d comes back as %d", l, got)
		}
	}
	if Setting(Bytes(Unlimited)) != 0 {
		t.Error("users write 0 for no limit")
	}
}
