package main

import (
	"io"
	"os"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/soak/chat"
)

func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(minute int) sample
		level bool
	}{
		"warm-up":         {func(m int) sample { return sample{float64(50 + 2*min(m, 40)), 30, 90, 60} }, true},
		"cycles":          {func(m int) sample { return sample{float64(80 + m%40), 30, 90, 60} }, true},
		"memory leak":     {func(m int) sample { return sample{80 + float64(m)/2, 30, 90, 60} }, false},
		"goroutine leak":  {func(m int) sample { return sample{80, 30, float64(90 + m), 60} }, false},
		"descriptor leak": {func(m int) sample { return sample{80, 30, 90, float64(60 + m/2)} }, false},
	} {
		var all []sample
		for minute := range samples {
			all = append(all, c.at(minute))
		}
		if err := verdict([][]sample{all}, io.Discard); (err == nil) != c.level {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestShortRun(t *testing.T) {
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Skip(`"make test-all" builds the server`)
	}
	var taken []sample
	// A run that is delayed for its whole duration ends before the first sample.
	for duration := 2 * time.Second; len(taken) == 0; duration *= 2 {
		if duration > 16*time.Second {
			t.Fatal("no run has taken a sample")
		}
		series, err := run(t.Context(), options{binary: binary, nodes: 1, duration: duration, rate: 50}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		taken = series[0]
	}
	for i, v := range taken[0] {
		if v <= 0 {
			t.Errorf("%s is %v", measures[i].name, v)
		}
	}
}

// TestShortChat migrates the schema and restarts three nodes while the users write. chat.Run checks the results.
func TestShortChat(t *testing.T) {
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Skip(`"make test-all" builds the server`)
	}
	o := options{binary: binary, nodes: 3, duration: 3 * time.Second, rate: 1}
	o.chat = chat.Options{Schema: "../../examples/chat/schema.sql", Messages: 2000, Users: 20, Pause: time.Second}
	if _, err := run(t.Context(), o, io.Discard); err != nil {
		t.Fatal(err)
	}
}
