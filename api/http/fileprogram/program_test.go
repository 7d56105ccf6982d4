package fileprogram

import (
	"context"
	"io"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// After a row is rejected, a program with pending output does not keep its request or its slot.
func TestFileProgramEndsAtARefusedRow(t *testing.T) {
	t.Parallel()
	s := &Runner{Program: Program{Command: []string{"/bin/sh", "-c", `printf '{"a":"'; exec /bin/cat /dev/zero`}}, MaxRow: 1 << 10}
	for range filePrograms + 1 {
		rows, err := s.Read(t.Context(), tabular.FormatParquet, strings.NewReader(""), nil, nil)
		must(t, err)
		if _, err := rows.Next(); err == nil || err == io.EOF { //nolint:errorlint // the reader returns it unwrapped
			t.Fatalf("err = %v", err)
		}
	}
}

func TestOneUserLeavesAFileProgramToOthers(t *testing.T) {
	t.Parallel()
	var slots fileSlots
	ended, end := context.WithCancel(t.Context())
	end()
	taken := 0
	var free func()
	for range filePrograms {
		if f, err := slots.take(ended, "ann"); err == nil {
			taken, free = taken+1, f
		}
	}
	if _, err := slots.take(ended, "bob"); err != nil || taken != fileProgramsPerUser {
		t.Fatalf("ann has %d programs, and bob gets %v", taken, err)
	}
	go free()
	_, err := slots.take(t.Context(), "eve")
	must(t, err)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
