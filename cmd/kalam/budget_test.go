package main

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/cmd/kalam/process"
)

// memoryCap is the memory of a server that startCapped starts.
const memoryCap = 2 << 30

// startCapped starts a process whose allocations fail beyond memoryCap.
func startCapped(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	return unix.Prlimit(cmd.Process.Pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryCap, Max: memoryCap}, nil)
}

// The log of an earlier release has a write that needs more memory than there is. The server says
// which setting gets it past that write.
func TestStartWithAFatalEntry(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data, k.options.Start = unpack(t, "fatal-entry"), startCapped
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var logged output
	k.options.Log = &logged
	if s, err := process.Start(ctx, k.options); err == nil {
		s.Kill()
		t.Fatal("the server has survived the entry")
	}
	if text := logged.String(); !strings.Contains(text[strings.LastIndex(text, "budget_from=")+1:], "=1:8 ") {
		t.Fatalf("the log does not name the entry last:\n%.2000s", text)
	}

	k.options.Env = []string{"KALAM_STORAGE_BUDGET_FROM=1:8"}
	k.start()
	shows(t, k.server, map[string]string{`SELECT n FROM t`: `[[20000000]]`})
	k.sql(`UPDATE t SET n = n + 1 WHERE id = 1`)
	if err := k.server.Stop(ctx); err != nil {
		t.Fatal(err)
	}

	k.options.Env = nil
	k.verify()
	k.start()
	shows(t, k.server, map[string]string{`SELECT n FROM t`: `[[20000001]]`})
}
