package atleast

import "testing"

func TestParseWALPosition(t *testing.T) {
	for token, want := range map[string]walPosition{
		"0/16B3748":       {"", 0x16B3748},
		"shop@a/016b3748": {"shop", 0xA016B3748},
		"a@b/c@0/30":      {"a@b/c", 0x30},
		"0/16B4018":       {"", 0x16B4000}, // after the header of a page
		"0/2000028":       {"", 0x2000000}, // after the header of a segment
	} {
		if got, ok := parseWALPosition(token); !ok || got != want {
			t.Errorf("%s: got %v, %t, want %v", token, got, ok, want)
		}
	}
	for _, token := range []string{"", "1:11", "latest", "/", "0/", "@0/1", "shop@", "shop@1:11", "0/1/2", "0/100000000", "-1/0", "0/G"} {
		if IsWALPosition(token) {
			t.Errorf("%q is accepted", token)
		}
	}
}
