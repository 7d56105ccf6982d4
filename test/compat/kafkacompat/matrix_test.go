package main

import (
	"context"
	"errors"
	"io"
	"regexp"
	"testing"
	"time"
)

func TestVerdict(t *testing.T) {
	t.Parallel()
	row := func(name string, err error) feature {
		return feature{name: name, try: func(context.Context, *trial) error { return err }}
	}
	for only, want := range map[string]string{
		"":         "1 of 3 do not work: some/bad",
		"good|not": "",
		"bad":      "1 of 1 do not work: some/bad",
		"other":    "no cell is called other",
	} {
		m := &matrix{
			site: new(site), clients: []client{{name: "some"}}, only: regexp.MustCompile(only), limit: time.Minute, complaints: io.Discard,
			features: []feature{row("good", nil), row("not there", errLacks), row("bad", errors.New("wrong"))},
		}
		m.run(t.Context())
		got := ""
		if err := m.verdict(); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("of %q: %q, want %q", only, got, want)
		}
	}
}
