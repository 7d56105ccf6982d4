package pgvalue

import (
	"testing"
	"time"
)

func TestInputIgnoresTheZonesOfTheNode(t *testing.T) {
	for _, name := range []string{"europe/oslo", "mars/olympus"} {
		zones.Store(name, time.FixedZone(name, 7*3600))
		t.Cleanup(func() { zones.Delete(name) })
	}
	for name, hour := range map[string]int{
		"Europe/Oslo": 10, "posix/Europe/Oslo": 10, "right/Europe/Oslo": 10, "posixrules": 16, "america/port_of_spain": 16,
	} {
		got, err := ParseText("1990-07-01 12:00 "+name, Named("timestamptz"), nil)
		if want := time.Date(1990, 7, 1, hour, 0, 0, 0, time.UTC); err != nil || got.Int() != want.UnixMicro() {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
		}
	}
	if got, err := ParseText("1990-07-01 12:00 Mars/Olympus", Named("timestamptz"), nil); err == nil {
		t.Errorf("a zone that only this node has gives %v", got)
	}
}
