package protocol

import "testing"

func TestLayoutTextIsChecked(t *testing.T) {
	for _, text := range []string{"i33", "(i32", "i32)", "v:i32", "v1-x:i32", "[", "!x"} {
		if _, err := ParseLayout(text); err == nil {
			t.Errorf("%q is taken for a layout", text)
		}
	}
}
